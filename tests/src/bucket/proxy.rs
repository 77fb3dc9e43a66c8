//! Proxies on loopback that count bytes. One knows HTTP, and spoils single requests.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::wait;

/// What happens to a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    Passed,
    Delayed(Duration),
    /// Answered with this status, and not passed on.
    Status(u16),
    /// The connection is closed before the server gets the request.
    Lost,
    /// The server does its work, and the connection is closed without a reply.
    ReplyLost,
    /// The connection is closed before the last bytes of the reply.
    ReplyCut,
    /// A PUT with a checksum, or one without, is passed on. The other kind is refused.
    PutOnlyIf {
        has_checksum: bool,
    },
}

/// A listener, which accepts no more connections once it is dropped.
pub struct Proxy {
    address: SocketAddr,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    to_server: AtomicU64,
    from_server: AtomicU64,
    /// The size of the largest HTTP request with each first line.
    request_bytes: Mutex<BTreeMap<String, u64>>,
    has_ended: AtomicBool,
}

impl Shared {
    fn note_request(&self, line: &str, bytes: u64) {
        let mut sizes = self.request_bytes.lock().expect("no thread panics with the lock");
        let size = sizes.entry(line.to_owned()).or_default();
        *size = bytes.max(*size);
    }
}

impl Proxy {
    /// Passes everything on.
    pub fn of_tcp(server: String) -> io::Result<Self> {
        Self::start(move |client, shared| {
            let server = TcpStream::connect(&server)?;
            std::thread::scope(|scope| {
                scope.spawn(|| pump(&client, &server, &shared.to_server));
                pump(&server, &client, &shared.from_server);
            });
            Ok(())
        })
    }

    /// `fate` gets the first line of each request, and may block. A connection has one request.
    pub fn of_http(
        server: String,
        fate: impl Fn(&str) -> Fate + Send + Sync + 'static,
    ) -> io::Result<Self> {
        Self::start(move |mut client, shared| {
            let (line, request) = read_message(&client, true)?;
            shared.to_server.fetch_add(request.len() as u64, Ordering::SeqCst);
            shared.note_request(&line, request.len() as u64);
            let fate = fate(&line);
            match fate {
                Fate::Lost => return Ok(()),
                Fate::Status(code) => return refuse(&client, code, ""),
                Fate::PutOnlyIf { has_checksum } => {
                    let is_sent = String::from_utf8_lossy(&request).contains("\nx-amz-checksum-");
                    if line.starts_with("PUT") && is_sent != has_checksum {
                        return refuse(&client, 400, "the checksum is missing or not supported");
                    }
                }
                Fate::Delayed(delay) => wait::pause(delay),
                Fate::Passed | Fate::ReplyLost | Fate::ReplyCut => {}
            }
            let mut server = TcpStream::connect(&server)?;
            server.write_all(&request)?;
            let (_, reply) = read_message(&server, !line.starts_with("HEAD"))?;
            shared.from_server.fetch_add(reply.len() as u64, Ordering::SeqCst);
            let lost_bytes = match fate {
                Fate::ReplyLost => reply.len(),
                Fate::ReplyCut => reply.len().min(10),
                Fate::Passed | Fate::Delayed(_) | Fate::PutOnlyIf { .. } => 0,
                Fate::Status(_) | Fate::Lost => unreachable!("the server was not asked"),
            };
            client.write_all(&reply[..reply.len() - lost_bytes])
        })
    }

    fn start(
        serve: impl Fn(TcpStream, &Shared) -> io::Result<()> + Send + Sync + 'static,
    ) -> io::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let proxy = Self { address: listener.local_addr()?, shared: Arc::default() };
        let shared = proxy.shared.clone();
        std::thread::spawn(move || {
            std::thread::scope(|scope| {
                let clients = listener.incoming().flatten();
                for client in clients.take_while(|_| !shared.has_ended.load(Ordering::SeqCst)) {
                    scope.spawn(|| serve(client, &shared));
                }
            });
        });
        Ok(proxy)
    }

    pub fn address(&self) -> String {
        self.address.to_string()
    }

    /// The bytes of all HTTP requests so far. Requests with the same method and URL count once.
    pub fn distinct_request_bytes(&self) -> u64 {
        self.shared.request_bytes.lock().expect("no thread panics with the lock").values().sum()
    }

    /// The bytes to the server and from it since the last call.
    pub fn take_counts(&self) -> [u64; 2] {
        [&self.shared.to_server, &self.shared.from_server]
            .map(|count| count.swap(0, Ordering::SeqCst))
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.shared.has_ended.store(true, Ordering::SeqCst);
        drop(TcpStream::connect(self.address));
    }
}

fn pump(mut from: &TcpStream, mut to: &TcpStream, count: &AtomicU64) {
    let mut buffer = vec![0; 256 << 10];
    drop(to.set_nodelay(true));
    while let Ok(length @ 1..) = from.read(&mut buffer) {
        count.fetch_add(length as u64, Ordering::SeqCst);
        if to.write_all(&buffer[..length]).is_err() {
            break;
        }
    }
    drop(to.shutdown(Shutdown::Both));
}

/// Reads an HTTP message by its own lengths: SeaweedFS does not always close a connection when it is asked to. Returns
/// the first line, and the message with a header that allows no second one.
pub(super) fn read_message(from: &TcpStream, has_body: bool) -> io::Result<(String, Vec<u8>)> {
    let mut input = BufReader::new(from);
    let lines = (&mut input).lines().take_while(|line| !line.as_ref().is_ok_and(String::is_empty));
    let head: Vec<String> = lines.collect::<Result<_, _>>()?;
    let header =
        |name| head.iter().find_map(|it| Some(it.to_lowercase().strip_prefix(name)?.to_owned()));
    let mut message = format!("{}\r\nconnection: close\r\n\r\n", head.join("\r\n")).into_bytes();
    if has_body && header("transfer-encoding: ").is_some() {
        loop {
            let mut line = String::new();
            input.read_line(&mut line)?;
            let length = u64::from_str_radix(line.trim(), 16).map_err(io::Error::other)?;
            message.extend(line.bytes());
            read_more(&mut input, length + 2, &mut message)?;
            if length == 0 {
                break;
            }
        }
    } else if has_body && let Some(length) = header("content-length: ") {
        read_more(&mut input, length.parse().map_err(io::Error::other)?, &mut message)?;
    }
    Ok((head.into_iter().next().ok_or(io::ErrorKind::UnexpectedEof)?, message))
}

fn read_more(input: impl Read, length: u64, message: &mut Vec<u8>) -> io::Result<()> {
    let read = input.take(length).read_to_end(message)?;
    if read as u64 == length { Ok(()) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
}

fn refuse(mut client: &TcpStream, code: u16, body: &str) -> io::Result<()> {
    let length = body.len();
    write!(
        client,
        "HTTP/1.1 {code} No\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n{body}"
    )
}
