//! Blocking clients that work while nodes fail, each in a thread of its own. A client whose connection breaks goes on at the
//! next node.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Result, anyhow};

use crate::client::Client;
use crate::wait;

/// Pause after a failed connection.
const RECONNECT_PAUSE: Duration = Duration::from_millis(50);

/// The work of one client.
pub trait Work: Send + 'static {
    /// Time after which a client returns from another node to its own. Without it, the client stays there.
    const HOME_AFTER: Option<Duration> = None;

    /// Takes a turn. Returns the shortest time from its beginning to that of the next turn.
    ///
    /// # Errors
    /// The connection broke, or the client should go on at the next node for another reason.
    fn turn(&mut self, client: &mut Client) -> io::Result<Duration>;
}

/// Running threads. They are stopped when this is dropped, since the next cluster may have the same ports.
pub struct Workers<T> {
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<T>>,
}

impl<W: Work> Workers<W> {
    /// Starts clients, each at another node. The nodes need not run yet.
    pub fn start(addresses: &[String], works: impl IntoIterator<Item = W>) -> Self {
        let client = |(home, work)| {
            let addresses = addresses.to_vec();
            move |stop: &AtomicBool| run(work, home, &addresses, stop)
        };
        Self::spawn(works.into_iter().enumerate().map(client))
    }
}

impl<T: Send + 'static> Workers<T> {
    /// Starts threads that end soon after the flag is set.
    pub fn spawn<B>(bodies: impl IntoIterator<Item = B>) -> Self
    where
        B: FnOnce(&AtomicBool) -> T + Send + 'static,
    {
        let stop = Arc::new(AtomicBool::new(false));
        let start = |body: B| {
            let stop = Arc::clone(&stop);
            std::thread::spawn(move || body(&stop))
        };
        let threads = bodies.into_iter().map(start).collect();
        Self { stop, threads }
    }

    /// Stops the threads, clients after their current turns. Returns their results.
    ///
    /// # Errors
    /// A thread panicked.
    pub fn finish(mut self) -> Result<Vec<T>> {
        self.stop.store(true, Ordering::SeqCst);
        let threads = std::mem::take(&mut self.threads);
        threads.into_iter().map(|it| it.join().map_err(|_| anyhow!("a thread panicked"))).collect()
    }
}

impl<T> Drop for Workers<T> {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::SeqCst);
        self.threads.drain(..).for_each(|thread| drop(thread.join()));
    }
}

fn run<W: Work>(mut work: W, home: usize, addresses: &[String], stop: &AtomicBool) -> W {
    let mut detour = 0;
    while !stop.load(Ordering::SeqCst) {
        let address = &addresses[(home + detour) % addresses.len()];
        let leave = W::HOME_AFTER.filter(|_| detour > 0).map(|after| wait::now() + after);
        match work_at(address, &mut work, leave, stop) {
            Ok(()) => detour = 0,
            Err(_) => {
                detour += 1;
                wait::pause(RECONNECT_PAUSE);
            }
        }
    }
    work
}

/// Takes turns at one node until the client is stopped, or until it is time to `leave`.
fn work_at(
    address: &str,
    work: &mut impl Work,
    leave: Option<Duration>,
    stop: &AtomicBool,
) -> io::Result<()> {
    let mut client = Client::open(address)?;
    while !stop.load(Ordering::SeqCst) && leave.is_none_or(|at| wait::now() < at) {
        // A node that stops closes its idle connections. A request sent now would have an unknown outcome.
        if client.is_closed() {
            return Err(io::ErrorKind::ConnectionAborted.into());
        }
        let began = wait::now();
        let length = work.turn(&mut client)?;
        wait::pause((began + length).saturating_sub(wait::now()));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::TcpListener;
    use std::sync::mpsc;

    use super::*;
    use crate::timeouts::HANG_LIMIT;

    /// Asks for the name of each node that it reaches.
    struct Asks(mpsc::Sender<String>);

    impl Work for Asks {
        const HOME_AFTER: Option<Duration> = Some(Duration::from_millis(100));

        fn turn(&mut self, client: &mut Client) -> io::Result<Duration> {
            self.0.send(client.call(&["NAME"])?.to_string()).unwrap();
            Ok(Duration::from_millis(1))
        }
    }

    /// A server that closes its first connection, and answers every request on later ones.
    fn serve(name: &'static str, closes_first: bool) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        std::thread::spawn(move || {
            for stream in listener.incoming().skip(usize::from(closes_first)) {
                let mut stream = stream.unwrap();
                let mut request = [0; 100];
                while stream.read(&mut request).is_ok_and(|bytes| bytes > 0) {
                    stream.write_all(format!("+{name}\r\n").as_bytes()).unwrap();
                }
            }
        });
        address
    }

    #[test]
    fn a_client_goes_on_at_the_next_node_and_returns_home() {
        let addresses = [serve("home", true), serve("next", false)];
        let (sender, receiver) = mpsc::channel();
        let workers = Workers::start(&addresses, [Asks(sender)]);
        let mut names = Vec::new();
        while names.last().is_none_or(|name| name != "+home") {
            names.push(receiver.recv_timeout(HANG_LIMIT).unwrap());
        }
        workers.finish().unwrap();
        names.dedup();
        assert_eq!(names, ["+next", "+home"]);
    }
}
