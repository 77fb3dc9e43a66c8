//! Lookup of peers' addresses by name. A lookup continues beside the attempts to connect, however
//! long the resolver takes: if its first name server doesn't answer, that is longer than a
//! connection attempt may take. There is never more than one lookup of a name at a time, because
//! each occupies a thread until the resolver gives up.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use crate::error::LookupError;

/// Looks up the addresses of a host name.
pub(super) type Resolver =
    Arc<dyn Fn(String) -> BoxFuture<'static, io::Result<Vec<IpAddr>>> + Send + Sync>;

/// How long an attempt waits for the first address of a name: resolvers query each of up to three
/// name servers twice, for 5 s each time. The lookup itself continues after that.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(35);

/// How long an attempt waits for a new lookup if an address is known already: a working resolver
/// needs no longer.
const REFRESH_TIMEOUT: Duration = Duration::from_millis(500);

/// Age at which a name's last result is looked up again: its node may have moved.
const ANSWER_KEPT: Duration = Duration::from_secs(1);

/// Returns a resolver that looks up host names through the operating system.
pub(super) fn system() -> Resolver {
    Arc::new(|host| {
        Box::pin(async move {
            let found = tokio::net::lookup_host((host, 0)).await?;
            Ok(found.map(|address| address.ip()).collect())
        })
    })
}

/// Resolves the peers' host names, and remembers the addresses of each.
pub(super) struct Names {
    resolver: Resolver,
    hosts: Mutex<BTreeMap<String, Arc<Host>>>,
}

#[derive(Default)]
struct Host {
    found: watch::Sender<Found>,
    /// The address at which the host last answered.
    last_working: Mutex<Option<IpAddr>>,
}

/// The result of a lookup, which several attempts to connect may share.
type Answer = Result<Vec<IpAddr>, Arc<io::Error>>;

/// The state of a name's lookup.
#[derive(Clone, Default)]
struct Found {
    looking: bool,
    /// The last result, and when it arrived.
    answer: Option<(Instant, Answer)>,
}

impl Found {
    fn is_fresh(&self) -> bool {
        !self.looking && self.answer.as_ref().is_some_and(|(at, _)| at.elapsed() < ANSWER_KEPT)
    }
}

impl Names {
    pub(super) fn new(resolver: Resolver) -> Self {
        Self { resolver, hosts: Mutex::default() }
    }

    /// The socket addresses at which to try a peer, the likeliest first: those that its host name
    /// resolves to, then the last address that worked.
    pub(super) async fn find(&self, address: &str) -> Result<Vec<SocketAddr>, LookupError> {
        if let Ok(address) = address.parse() {
            return Ok(vec![address]);
        }
        let (name, port) = address.rsplit_once(':').ok_or(LookupError::Syntax)?;
        let port: u16 = port.parse().map_err(|_| LookupError::Syntax)?;
        let host = self.hosts.lock().entry(name.to_owned()).or_default().clone();
        self.look_up(name, &host);
        let last_working = *host.last_working.lock();
        let wait = if last_working.is_some() { REFRESH_TIMEOUT } else { LOOKUP_TIMEOUT };
        let mut found = host.found.subscribe();
        // The last result still counts while a slow lookup continues: the node may have moved since
        // it last answered.
        drop(timeout(wait, found.wait_for(Found::is_fresh)).await);
        let answer = found.borrow().answer.clone();
        let name = name.to_owned();
        let (mut addresses, error) = match answer {
            Some((_, Ok(addresses))) => (addresses, LookupError::Empty { name }),
            Some((_, Err(source))) => (Vec::new(), LookupError::Failed { name, source }),
            None => (Vec::new(), LookupError::TimedOut { name }),
        };
        if let Some(ip) = last_working
            && !addresses.contains(&ip)
        {
            addresses.push(ip);
        }
        if addresses.is_empty() {
            return Err(error);
        }
        Ok(addresses.into_iter().map(|ip| SocketAddr::new(ip, port)).collect())
    }

    /// Records the address at which a peer answered.
    pub(super) fn note_working(&self, address: &str, at: SocketAddr) {
        let name = address.rsplit_once(':').map_or(address, |(name, _)| name);
        if let Some(host) = self.hosts.lock().get(name) {
            *host.last_working.lock() = Some(at.ip());
        }
    }

    /// Starts a lookup, unless one is running or has just ended.
    fn look_up(&self, name: &str, host: &Arc<Host>) {
        let starts = host.found.send_if_modified(|found| {
            let starts = !found.looking && !found.is_fresh();
            found.looking |= starts;
            starts
        });
        if !starts {
            return;
        }
        let lookup = (self.resolver)(name.to_owned());
        let host = host.clone();
        tokio::spawn(async move {
            let answer = lookup.await.map_err(Arc::new);
            let answer = Some((Instant::now(), answer));
            host.found.send_replace(Found { looking: false, answer });
        });
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use tokio::time::sleep;

    use super::*;

    const NAME: &str = "node-2.example:7300";

    fn ip(last: u8) -> IpAddr {
        IpAddr::from([10, 0, 0, last])
    }

    fn at(last: u8) -> SocketAddr {
        SocketAddr::new(ip(last), 7300)
    }

    /// A resolver with a delay, and an address that may change.
    struct Fake {
        takes: Mutex<Duration>,
        address: Mutex<io::Result<u8>>,
        lookups: AtomicUsize,
        under_way: AtomicUsize,
    }

    impl Fake {
        fn taking(takes: Duration) -> (Arc<Self>, Names) {
            let this = Arc::new(Self {
                takes: Mutex::new(takes),
                address: Mutex::new(Ok(2)),
                lookups: AtomicUsize::new(0),
                under_way: AtomicUsize::new(0),
            });
            let fake = this.clone();
            let resolver: Resolver = Arc::new(move |host| {
                assert_eq!(host, "node-2.example");
                let fake = fake.clone();
                Box::pin(async move {
                    fake.lookups.fetch_add(1, Ordering::SeqCst);
                    assert_eq!(
                        fake.under_way.fetch_add(1, Ordering::SeqCst),
                        0,
                        "two lookups at a time"
                    );
                    let takes = *fake.takes.lock();
                    sleep(takes).await;
                    fake.under_way.fetch_sub(1, Ordering::SeqCst);
                    match &*fake.address.lock() {
                        Ok(last) => Ok(vec![ip(*last)]),
                        Err(error) => Err(error.kind().into()),
                    }
                })
            });
            (this, Names::new(resolver))
        }
    }

    /// If the timeout of a connection attempt also ended the lookup, a restarted node might never
    /// find its peers.
    #[tokio::test(start_paused = true)]
    async fn a_lookup_may_take_longer_than_a_connection_attempt() {
        let (fake, names) = Fake::taking(Duration::from_secs(10));
        let given_up = timeout(Duration::from_secs(2), names.find(NAME)).await;
        assert!(given_up.is_err());
        assert_eq!(names.find(NAME).await.unwrap(), vec![at(2)]);
        assert_eq!(
            fake.lookups.load(Ordering::SeqCst),
            1,
            "the lookup continues after the attempt"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn the_last_address_that_worked_is_tried_while_no_name_server_answers() {
        let (fake, names) = Fake::taking(Duration::ZERO);
        assert_eq!(names.find(NAME).await.unwrap(), vec![at(2)]);
        names.note_working(NAME, at(2));
        *fake.takes.lock() = Duration::from_secs(3600);
        for _ in 0..20 {
            sleep(Duration::from_secs(2)).await;
            let began = Instant::now();
            assert_eq!(names.find(NAME).await.unwrap(), vec![at(2)]);
            assert!(began.elapsed() < Duration::from_secs(1), "{:?}", began.elapsed());
        }
        assert_eq!(fake.lookups.load(Ordering::SeqCst), 2);
    }

    #[tokio::test(start_paused = true)]
    async fn a_name_that_moves_is_followed_and_its_last_address_comes_second() {
        let (fake, names) = Fake::taking(Duration::from_millis(20));
        assert_eq!(names.find(NAME).await.unwrap(), vec![at(2)]);
        names.note_working(NAME, at(2));
        *fake.address.lock() = Ok(7);
        sleep(ANSWER_KEPT).await;
        assert_eq!(names.find(NAME).await.unwrap(), vec![at(7), at(2)]);
        *fake.address.lock() = Err(io::ErrorKind::NotFound.into());
        sleep(ANSWER_KEPT).await;
        assert_eq!(
            names.find(NAME).await.unwrap(),
            vec![at(2)],
            "the name is gone, perhaps for a moment"
        );
    }

    /// Attempts that always miss the second in which a result is fresh must still see it, and not
    /// use the old address for ever.
    #[tokio::test(start_paused = true)]
    async fn a_name_that_moves_is_followed_though_each_lookup_takes_long() {
        let (fake, names) = Fake::taking(Duration::from_secs(6));
        assert_eq!(names.find(NAME).await.unwrap(), vec![at(2)]);
        names.note_working(NAME, at(2));
        *fake.address.lock() = Ok(7);
        let mut found = Vec::new();
        for _ in 0..8 {
            sleep(Duration::from_secs(2)).await;
            found = names.find(NAME).await.unwrap();
        }
        assert_eq!(found, [at(7), at(2)]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_name_without_an_address_says_so() {
        let (fake, names) = Fake::taking(Duration::ZERO);
        *fake.address.lock() = Err(io::ErrorKind::NotFound.into());
        let why = names.find(NAME).await.unwrap_err().to_string();
        assert!(why.starts_with("node-2.example has no address: "), "{why}");
        assert_eq!(names.find("[::1]:7300").await.unwrap(), vec!["[::1]:7300".parse().unwrap()]);
        assert_eq!(names.find("node-2").await.unwrap_err().to_string(), "it is not HOST:PORT");
    }
}
