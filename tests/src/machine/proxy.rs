//! A TCP proxy in front of a node that can be slow, silent or closed. Its memory is bounded.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use base::{Entropy, SeededEntropy};

use crate::wait;

/// Size of a read.
const CHUNK_BYTES: usize = 16 * 1024;

/// Bytes that are written between two pauses of [`Rule::pause`].
const MESSAGE_BYTES: usize = 2 * 1024;

/// Chunks in flight in one direction: a megabyte.
const CHUNKS: usize = 64;

/// Direction of traffic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    ToNode,
    FromNode,
    Both,
}

/// What the proxy does to all traffic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rule {
    /// Delay of every byte.
    pub latency: Duration,
    /// Pause before each message, which limits the throughput.
    pub pause: Duration,
    /// Direction in which nothing is delivered, while connections stay open.
    pub hold: Option<Direction>,
    /// Closes open connections, and new ones at once.
    pub shut: bool,
}

/// Faults at random bytes: a connection is cut there, is delayed for a moment, or stalls for seconds.
pub struct Accidents {
    pub entropy: SeededEntropy,
    /// The mean number of bytes between two of them, in each direction.
    pub to_node_bytes: u64,
    pub from_node_bytes: u64,
}

impl Accidents {
    /// The place of an accident in a chunk, and how long it holds the rest; `None` for a cut.
    fn draw(&self, way: Direction, length: usize) -> Option<(usize, Option<Duration>)> {
        let every =
            if way == Direction::ToNode { self.to_node_bytes } else { self.from_node_bytes };
        let at = self.entropy.below(every) as usize;
        let longest_ms = [None, None, Some(100), Some(2500)][self.entropy.below(4) as usize];
        (at < length)
            .then(|| (at, longest_ms.map(|ms| Duration::from_millis(self.entropy.below(ms)))))
    }
}

/// A listener with its connections, which are closed when it is dropped.
pub struct Proxy {
    address: SocketAddr,
    shared: Arc<Shared>,
}

struct Shared {
    target: Mutex<String>,
    rule: Mutex<Rule>,
    changed: Condvar,
    open: Mutex<Vec<TcpStream>>,
    ended: AtomicBool,
    accidents: OnceLock<Accidents>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Proxy {
    /// Listens on a free port of `host` and forwards connections to `target`.
    ///
    /// # Errors
    /// `host` is not an address of this machine.
    pub fn start(host: &str, target: String) -> std::io::Result<Self> {
        Self::start_at(host, 0, target)
    }

    /// As [`Proxy::start`], on this port.
    ///
    /// # Errors
    /// The address is taken, or is not one of this machine.
    pub fn start_at(host: &str, port: u16, target: String) -> std::io::Result<Self> {
        let listener = TcpListener::bind((host, port))?;
        let address = listener.local_addr()?;
        let shared = Shared {
            target: Mutex::new(target),
            rule: Mutex::default(),
            changed: Condvar::new(),
            open: Mutex::default(),
            ended: AtomicBool::new(false),
            accidents: OnceLock::new(),
        };
        let shared = Arc::new(shared);
        let accepting = shared.clone();
        std::thread::spawn(move || accepting.accept(&listener));
        Ok(Self { address, shared })
    }

    /// `HOST:PORT` where it listens.
    pub fn address(&self) -> String {
        self.address.to_string()
    }

    /// Replaces the rule.
    pub fn set(&self, rule: Rule) {
        *lock(&self.shared.rule) = rule;
        self.shared.changed.notify_all();
        if rule.shut {
            self.cut();
        }
    }

    /// Lets accidents happen from now on.
    pub fn set_accidents(&self, accidents: Accidents) {
        self.shared.accidents.get_or_init(|| accidents);
    }

    /// Closes every open connection, and forwards later ones to `target`.
    pub fn redirect(&self, target: String) {
        *lock(&self.shared.target) = target;
        self.cut();
    }

    /// Sends these bytes to every client, and closes its connection.
    pub fn cut_with(&self, last_bytes: &[u8]) {
        let is_to_client = |it: &&TcpStream| it.local_addr().is_ok_and(|at| at == self.address);
        for mut stream in lock(&self.shared.open).iter().filter(is_to_client) {
            drop(stream.write_all(last_bytes));
        }
        self.cut();
    }

    /// Closes every open connection, whatever is in flight.
    pub fn cut(&self) {
        for stream in lock(&self.shared.open).drain(..) {
            drop(stream.shutdown(Shutdown::Both));
        }
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.shared.ended.store(true, Ordering::SeqCst);
        self.set(Rule { shut: true, ..Rule::default() });
        // Wakes the listener's thread, which then ends.
        drop(TcpStream::connect(self.address));
    }
}

impl Shared {
    fn accept(self: &Arc<Self>, listener: &TcpListener) {
        for client in listener.incoming().flatten() {
            if self.ended.load(Ordering::SeqCst) {
                return;
            }
            // The node may be down; the connection is then closed.
            drop(self.forward(client));
        }
    }

    fn forward(self: &Arc<Self>, client: TcpStream) -> std::io::Result<()> {
        let server = TcpStream::connect(&*lock(&self.target))?;
        client.set_nodelay(true)?;
        server.set_nodelay(true)?;
        {
            let mut open = lock(&self.open);
            open.retain(|stream| stream.peer_addr().is_ok());
            open.extend([client.try_clone()?, server.try_clone()?]);
        }
        if lock(&self.rule).shut {
            client.shutdown(Shutdown::Both)?;
            return server.shutdown(Shutdown::Both);
        }
        self.pump(Direction::ToNode, client.try_clone()?, server.try_clone()?);
        self.pump(Direction::FromNode, server, client);
        Ok(())
    }

    /// Forwards one direction, with a thread that reads and one that writes each chunk when it is due.
    fn pump(self: &Arc<Self>, way: Direction, from: TcpStream, to: TcpStream) {
        let (sender, receiver) = sync_channel(CHUNKS);
        let shared = self.clone();
        std::thread::spawn(move || read(from, &sender));
        std::thread::spawn(move || shared.write(way, to, &receiver));
    }

    fn write(&self, way: Direction, mut to: TcpStream, chunks: &Receiver<Chunk>) {
        for chunk in chunks {
            let rule = self.wait_through(way);
            wait::pause((chunk.read_at + rule.latency).saturating_sub(wait::now()));
            let mut rest = &chunk.bytes[..];
            if let Some((at, held_for)) =
                self.accidents.get().and_then(|it| it.draw(way, rest.len()))
            {
                let (Ok(()), Some(held_for)) = (to.write_all(&rest[..at]), held_for) else { break };
                wait::pause(held_for);
                rest = &rest[at..];
            }
            if write_slowly(&mut to, rest, rule.pause).is_err() {
                break;
            }
        }
        drop(to.shutdown(Shutdown::Both));
    }

    /// Waits while this direction is held. Returns the current rule.
    fn wait_through(&self, way: Direction) -> Rule {
        let rule = lock(&self.rule);
        let held = |rule: &mut Rule| {
            !rule.shut && rule.hold.is_some_and(|held| held == way || held == Direction::Both)
        };
        *self.changed.wait_while(rule, held).unwrap_or_else(PoisonError::into_inner)
    }
}

fn write_slowly(to: &mut TcpStream, bytes: &[u8], pause: Duration) -> std::io::Result<()> {
    if pause.is_zero() {
        return to.write_all(bytes);
    }
    bytes.chunks(MESSAGE_BYTES).try_for_each(|message| {
        wait::pause(pause);
        to.write_all(message)
    })
}

struct Chunk {
    read_at: Duration,
    bytes: Vec<u8>,
}

fn read(mut from: TcpStream, chunks: &SyncSender<Chunk>) {
    loop {
        let mut bytes = vec![0; CHUNK_BYTES];
        let Ok(count @ 1..) = from.read(&mut bytes) else { break };
        bytes.truncate(count);
        if chunks.send(Chunk { read_at: wait::now(), bytes }).is_err() {
            break;
        }
    }
    drop(from.shutdown(Shutdown::Both));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::timeouts::HANG_LIMIT;

    /// A connection through a proxy to an echo server.
    fn echo() -> (Proxy, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let target = listener.local_addr().unwrap().to_string();
        std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let mut back = stream.try_clone().unwrap();
            drop(std::io::copy(&mut stream, &mut back));
        });
        let proxy = Proxy::start("127.0.0.1", target).unwrap();
        let client = TcpStream::connect(proxy.address()).unwrap();
        client.set_read_timeout(Some(HANG_LIMIT)).unwrap();
        (proxy, client)
    }

    fn turn(client: &mut TcpStream) -> std::io::Result<Duration> {
        let began = wait::now();
        client.write_all(b"x")?;
        client.read_exact(&mut [0])?;
        Ok(wait::now() - began)
    }

    #[test]
    fn latency_applies_in_both_directions() {
        let (proxy, mut client) = echo();
        turn(&mut client).unwrap();
        let latency = Duration::from_millis(50);
        proxy.set(Rule { latency, ..Rule::default() });
        assert!(turn(&mut client).unwrap() >= 2 * latency);
    }

    #[test]
    fn held_bytes_are_delivered_later() {
        let (proxy, mut client) = echo();
        proxy.set(Rule { hold: Some(Direction::FromNode), ..Rule::default() });
        client.set_read_timeout(Some(Duration::from_millis(300))).unwrap();
        assert!(turn(&mut client).is_err(), "the answer is held");
        client.set_read_timeout(Some(HANG_LIMIT)).unwrap();
        proxy.set(Rule::default());
        client.read_exact(&mut [0]).unwrap();
        turn(&mut client).unwrap();
    }

    #[test]
    fn a_closed_proxy_ends_open_connections_and_refuses_new_ones() {
        let (proxy, mut client) = echo();
        turn(&mut client).unwrap();
        proxy.set(Rule { shut: true, ..Rule::default() });
        assert_eq!(client.read(&mut [0]).unwrap_or(0), 0);
        let mut other = TcpStream::connect(proxy.address()).unwrap();
        assert!(turn(&mut other).is_err());
    }
}
