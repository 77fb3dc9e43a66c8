//! A small certificate authority, for those who have none. Keys are ECDSA P-256.

use std::time::Duration;

use base::NodeId;
use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, KeyUsagePurpose};

use crate::pem::{KeyedCertificate, peer_name};

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// How long a certificate is valid. It begins a day early, for machines whose clock is slow.
#[derive(Clone, Copy, Debug)]
pub struct Validity {
    pub now_ms: u64,
    pub days: u16,
}

/// Whom a certificate identifies.
#[derive(Clone, Copy, Debug)]
pub enum Subject<'a> {
    /// A node, to its clients, under this host name or IP address and on loopback.
    Server(&'a str),
    /// A node, to its peers.
    Peer(NodeId),
    /// A client with this name.
    Client(&'a str),
}

/// Signs certificates.
pub struct Authority(Issuer<'static, KeyPair>);

impl Authority {
    /// Creates the certificate and the key of a new authority.
    ///
    /// # Errors
    /// No key can be generated.
    pub fn create(validity: Validity) -> Result<KeyedCertificate, String> {
        // The name is unique, so that an old and a new authority can be trusted together.
        let name = format!("Weir authority {}", validity.now_ms);
        let mut params = params(&name, Vec::new(), validity)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        with_new_key(|key| params.self_signed(key))
    }

    /// # Errors
    /// The certificate or the key does not decode.
    pub fn open(own: &KeyedCertificate) -> Result<Self, String> {
        let (chain, key) = own.parse()?;
        let issuer =
            KeyPair::try_from(&key).and_then(|key| Issuer::from_ca_cert_der(&chain[0], key));
        issuer.map(Self).map_err(|error| error.to_string())
    }

    /// Creates a key and signs its certificate.
    ///
    /// # Errors
    /// The name is invalid.
    pub fn issue(
        &self,
        subject: Subject<'_>,
        validity: Validity,
    ) -> Result<KeyedCertificate, String> {
        let (name, hosts, purposes) = match subject {
            Subject::Server(host) => {
                let loopback =
                    ["localhost", "127.0.0.1", "::1"].into_iter().filter(|it| *it != host);
                let hosts = std::iter::once(host).chain(loopback).map(str::to_owned).collect();
                (host.to_owned(), hosts, vec![ServerAuth])
            }
            Subject::Peer(node) => {
                (peer_name(node), vec![peer_name(node)], vec![ServerAuth, ClientAuth])
            }
            Subject::Client(name) => (name.to_owned(), Vec::new(), vec![ClientAuth]),
        };
        let mut params = params(&name, hosts, validity)?;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = purposes;
        // Python verifies strictly from 3.13 on, and requires this extension.
        params.use_authority_key_identifier_extension = true;
        with_new_key(|key| params.signed_by(key, &self.0))
    }
}

fn params(name: &str, hosts: Vec<String>, validity: Validity) -> Result<CertificateParams, String> {
    let mut params = CertificateParams::new(hosts).map_err(|error| format!("{name}: {error}"))?;
    params.distinguished_name.push(DnType::CommonName, name);
    let now = rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(validity.now_ms / 1000);
    params.not_before = now - DAY;
    params.not_after = now + DAY * u32::from(validity.days);
    Ok(params)
}

fn with_new_key(
    sign: impl FnOnce(&KeyPair) -> Result<rcgen::Certificate, rcgen::Error>,
) -> Result<KeyedCertificate, String> {
    let key = KeyPair::generate().map_err(|error| error.to_string())?;
    let certificate = sign(&key).map_err(|error| error.to_string())?;
    Ok(KeyedCertificate { certificate: certificate.pem().into(), key: key.serialize_pem().into() })
}
