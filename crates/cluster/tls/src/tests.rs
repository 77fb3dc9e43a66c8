//! Handshakes and writes on loopback sockets.

use std::io::{self, ErrorKind};

use base::{Clock, NodeId, SystemClock};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::*;

fn validity() -> Validity {
    Validity { now_ms: SystemClock.wall_ms(), days: 30 }
}

fn issue(authority: &KeyedCertificate, subject: Subject<'_>) -> KeyedCertificate {
    Authority::open(authority).unwrap().issue(subject, validity()).unwrap()
}

fn credentials(authority: &KeyedCertificate, subject: Subject<'_>) -> Credentials {
    Credentials::new(issue(authority, subject), Some(authority.certificate.clone()), None).unwrap()
}

async fn sockets() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let dialled = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    (dialled, listener.accept().await.unwrap().0)
}

/// Dials node 1. Returns the dialling and the accepting side.
async fn connect(from: &Credentials, to: &Credentials) -> io::Result<(Stream, Stream)> {
    let (dialled, accepted) = sockets().await;
    let connector = from.connector().unwrap();
    let policy = Policy::Required(to.clone());
    let name = peer_name(NodeId(1));
    tokio::try_join!(connector.connect(&name, dialled), policy.accept(accepted, Protocol::Grpc))
}

#[tokio::test]
async fn only_a_peers_certificate_names_a_node() {
    let authority = Authority::create(validity()).unwrap();
    let [one, two] = [1, 2].map(|id| credentials(&authority, Subject::Peer(NodeId(id))));
    let shown = connect(&two, &one).await.unwrap().1.peer_certificate().unwrap();
    assert!(shown.names(NodeId(2)) && !shown.names(NodeId(3)));
    let client = credentials(&authority, Subject::Client("node-2.peer.weir"));
    assert!(!connect(&client, &one).await.unwrap().1.peer_certificate().unwrap().names(NodeId(2)));
    connect(&one, &two).await.expect_err("node 2 answers in the place of node 1");
}

#[tokio::test]
async fn a_pinned_certificate_needs_neither_authority_nor_name_and_no_other_passes() {
    let authority = Authority::create(validity()).unwrap();
    let [shown, other] = [(); 2].map(|()| issue(&authority, Subject::Peer(NodeId(1))));
    let policy = Policy::Required(Credentials::new(shown.clone(), None, None).unwrap());
    for (pinned, passes) in [(&shown, true), (&other, false), (&authority, false)] {
        let (dialled, accepted) = sockets().await;
        let connector = Connector::pinned(&pinned.certificate, None).unwrap();
        let dialling = connector.connect("elsewhere", dialled);
        let opened = tokio::try_join!(dialling, policy.accept(accepted, Protocol::Resp));
        assert_eq!(opened.is_ok(), passes);
    }
}

#[tokio::test]
async fn new_connections_use_the_replaced_credentials() {
    let [old, new] = [(); 2].map(|()| Authority::create(validity()).unwrap());
    let one = credentials(&old, Subject::Peer(NodeId(1)));
    let two = credentials(&new, Subject::Peer(NodeId(2)));
    connect(&two, &one).await.unwrap_err();
    one.clone().replace(&credentials(&new, Subject::Peer(NodeId(1))));
    connect(&two, &one).await.unwrap();
}

#[tokio::test]
async fn a_plain_client_is_served_until_tls_is_required() {
    let own = credentials(
        &Authority::create(validity()).unwrap(),
        Subject::Server { host: "a", shared_names: &[] },
    );
    for policy in [Policy::Both(own.clone()), Policy::Required(own)] {
        let (mut client, accepted) = sockets().await;
        client.write_all(b"PING\r\n").await.unwrap();
        client.shutdown().await.unwrap();
        let mut text = String::new();
        match policy.accept(accepted, Protocol::Resp).await {
            Ok(mut stream) => stream.read_to_string(&mut text).await.unwrap(),
            Err(_) => client.read_to_string(&mut text).await.unwrap(),
        };
        assert_eq!(
            text,
            if policy.is_required() { "-ERR this port requires TLS\r\n" } else { "PING\r\n" }
        );
    }
}

#[tokio::test]
async fn bytes_that_count_as_written_arrive_once_without_a_flush() {
    let own = credentials(&Authority::create(validity()).unwrap(), Subject::Peer(NodeId(1)));
    let (mut reader, mut writer) = connect(&own, &own).await.unwrap();
    let sent: Vec<u8> = (0..4_000_000u32).flat_map(u32::to_le_bytes).collect();
    let write = async {
        let mut rest = &sent[..];
        let mut waits = 0;
        while !rest.is_empty() {
            match writer.try_write(rest) {
                Ok(count) => rest = &rest[count..],
                Err(error) => {
                    assert_eq!(error.kind(), ErrorKind::WouldBlock);
                    waits += 1;
                    writer.socket().writable().await.unwrap();
                }
            }
        }
        waits
    };
    let mut received = vec![0; sent.len()];
    let (waits, read) = tokio::join!(write, reader.read_exact(&mut received));
    read.unwrap();
    assert!(waits > 0 && received == sent);
}

#[test]
fn invalid_files_are_refused_with_the_cause() {
    let authority = Authority::create(validity()).unwrap();
    let KeyedCertificate { certificate, key } = issue(&authority, Subject::Peer(NodeId(1)));
    let load = |certificate: &[u8], key: &[u8], node| {
        let own = KeyedCertificate { certificate: certificate.to_vec(), key: key.to_vec() };
        Credentials::new(own, None, Some(NodeId(node))).map_err(|error| error.to_string())
    };
    assert!(load(&key, &key, 1).unwrap_err().contains("has no certificate"));
    assert!(
        load(&certificate, &certificate, 1).unwrap_err().contains("no unencrypted private key")
    );
    assert!(load(&certificate, &authority.key, 1).unwrap_err().contains("does not belong"));
    assert!(load(&certificate, &key, 2).unwrap_err().contains("node-2.peer.weir"));
    let from_windows =
        format!("\u{feff}{}", String::from_utf8(certificate).unwrap().replace('\n', "\r\n"));
    let expiry_s = load(from_windows.as_bytes(), &key, 1).unwrap().expiry_s();
    assert_eq!((expiry_s + 600 - validity().now_ms / 1000) / 86_400, 30);
}
