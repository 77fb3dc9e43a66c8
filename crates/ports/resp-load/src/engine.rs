//! The load generator. Its unit of work is a turn: one request, or several that are timed together. Each
//! connection keeps a number of turns unanswered, and begins the next ones in one write as replies
//! arrive. At a fixed rate, turns begin when they are due, whatever the replies.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::error::Error;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use bytes::BytesMut;
use futures::future::join_all;
use resp::{Value, write_request};
use tokio::time::{Instant, sleep, timeout};

use crate::{Connection, Report, Slowest};

/// How long a connection waits for a reply. It is longer than the nodes' request timeout.
const REPLY_TIMEOUT: Duration = Duration::from_secs(30);
/// The pause before a failed connection is opened again.
const RECONNECT_PAUSE: Duration = Duration::from_millis(100);
/// In a fixed-rate load, the longest that a connection waits for replies before it checks whether new turns are
/// due.
const RATE_TICK: Duration = Duration::from_millis(20);
/// Without a fixed rate, the longest that a connection waits for replies before it checks whether the load has
/// ended.
const IDLE_TICK: Duration = Duration::from_secs(1);

/// Checks a reply. The caller chooses the error type: the load generator knows nothing about commands, and only
/// counts errors by their text, in [`Report::errors`].
type Check = dyn Fn(&Value) -> Result<(), Box<dyn Error>>;

/// Requests that are sent together, each with the check of its reply.
#[derive(Default)]
pub struct Step {
    pub(crate) bytes: BytesMut,
    checks: Vec<Box<Check>>,
}

impl Step {
    /// Adds a request.
    pub fn ask<A: AsRef<[u8]>, E: Into<Box<dyn Error>>>(
        mut self,
        args: &[A],
        check: impl Fn(&Value) -> Result<(), E> + 'static,
    ) -> Self {
        write_request(&mut self.bytes, args);
        self.checks.push(Box::new(move |reply| check(reply).map_err(Into::into)));
        self
    }
}

/// The unit of work whose latency is measured: a sequence of steps. Each step has at least one request,
/// and is sent after the replies to the step before.
pub type Turn = Rc<[Step]>;

/// A connection that carries requests and replies in order.
pub trait Link {
    /// Queues requests for [`Link::exchange`].
    fn queue(&mut self, step: &Step);

    /// Sends queued requests or receives replies, whichever is possible first. If the future is
    /// dropped, nothing is lost.
    ///
    /// # Errors
    /// The connection broke.
    fn exchange(&mut self) -> impl Future<Output = io::Result<()>>;

    /// Returns the next reply if it has been received completely.
    ///
    /// # Errors
    /// The reply is malformed.
    fn buffered_reply(&mut self) -> io::Result<Option<Value>>;
}

/// The parameters of a benchmark run against RESP servers.
#[derive(Clone, Debug, Default)]
pub struct Load {
    /// The addresses of the servers. The connections are distributed among them round-robin.
    pub addresses: Vec<String>,
    pub password: Option<String>,
    /// The user name to authenticate with; `None` for the user `default`.
    pub user: Option<String>,
    pub tls: Option<tls::Connector>,
    pub connections: usize,
    /// The pipeline depth: the most turns (timed units of requests) that a connection may have
    /// unanswered.
    pub pipeline: usize,
    /// The fixed rate of all connections together, in turns (timed units of requests) per second. With
    /// `None`, a connection begins the next turn as soon as its pipeline has room.
    pub rate: Option<f64>,
    /// The time before the measurement, in which caches fill.
    pub warmup: Duration,
    pub duration: Duration,
    /// Whether the measurement lasts until the last connection has run out of work, and not only until
    /// the first one has.
    pub whole: bool,
    /// Whether the first error ends the load. Otherwise failed connections are opened again.
    pub ends_at_error: bool,
}

impl Load {
    /// Opens the connection with this index.
    ///
    /// # Errors
    /// The server is unreachable or refuses the password.
    pub async fn open(&self, index: usize) -> io::Result<Connection> {
        let address = &self.addresses[index % self.addresses.len()];
        let mut connection = Connection::open_with(address, self.tls.as_ref()).await?;
        if self.user.is_some() || self.password.is_some() {
            let password = self.password.clone().unwrap_or_default();
            let reply = connection
                .call(&["AUTH", self.user.as_deref().unwrap_or("default"), password.as_str()])
                .await?;
            if let Some(error) = reply.as_error() {
                return Err(io::Error::other(error.to_owned()));
            }
        }
        Ok(connection)
    }

    /// Runs the load, and waits for outstanding replies at its end. `turn` is called with the index
    /// of a connection and the number of its turn, and returns `None` after the last one.
    pub async fn run(&self, turn: &dyn Fn(usize, usize) -> Option<Turn>) -> Report {
        self.run_over(async |index| self.open(index).await, turn).await
    }

    /// Runs the load as [`Load::run`] does, over connections that `open` makes.
    pub async fn run_over<L: Link>(
        &self,
        open: impl AsyncFn(usize) -> io::Result<L>,
        turn: &dyn Fn(usize, usize) -> Option<Turn>,
    ) -> Report {
        let opened = join_all((0..self.connections).map(|index| open(index))).await;
        let start = Instant::now();
        let begin = start + self.warmup;
        let end = begin + self.duration;
        let report = RefCell::new(Report::new(self.duration));
        let measured_until = Cell::new(end);
        let end = Cell::new(end);
        let run = RunningLoad { load: self, turn, start, begin, end, measured_until, report };
        let opened = opened.into_iter().enumerate();
        join_all(opened.map(|(index, link)| run.worker(index, link, &open))).await;
        let until = run.measured_until.get().min(Instant::now());
        Report { duration: until.saturating_duration_since(begin), ..run.report.into_inner() }
    }
}

/// A running load.
struct RunningLoad<'a> {
    load: &'a Load,
    turn: &'a dyn Fn(usize, usize) -> Option<Turn>,
    start: Instant,
    /// The begin of the measurement.
    begin: Instant,
    /// The time after which no new turn begins.
    end: Cell<Instant>,
    measured_until: Cell<Instant>,
    report: RefCell<Report>,
}

/// One connection of the load generator, with its pending requests.
struct Lane<'a, L> {
    run: &'a RunningLoad<'a>,
    index: usize,
    link: L,
    pending: VecDeque<Pending>,
    /// Turns that have begun.
    turns: usize,
    /// Turns that were due by the fixed rate.
    due: usize,
    has_ended: bool,
}

/// An unanswered turn.
struct Pending {
    turn: Turn,
    step: usize,
    /// Replies to the step so far.
    replies: usize,
    /// The first error.
    error: Option<Box<dyn Error>>,
    began: Instant,
    /// The number of turns that were unanswered on the connection when this turn began.
    behind: usize,
}

impl RunningLoad<'_> {
    /// Runs one connection, and opens it again after an error.
    async fn worker<L: Link>(
        &self,
        index: usize,
        mut opened: io::Result<L>,
        open: &impl AsyncFn(usize) -> io::Result<L>,
    ) {
        loop {
            let ended = match opened {
                Ok(link) => {
                    let due = self.due(index, Instant::now());
                    let lane = Lane {
                        run: self,
                        index,
                        link,
                        pending: VecDeque::new(),
                        turns: 0,
                        due,
                        has_ended: false,
                    };
                    lane.drive().await
                }
                Err(error) => Err(error),
            };
            let Err(error) = ended else { return };
            self.error(&error.to_string());
            sleep(RECONNECT_PAUSE).await;
            if Instant::now() >= self.end.get() {
                return;
            }
            opened = open(index).await;
        }
    }

    /// How many turns have become due for connection `index` by `now`, at the fixed rate. Turns are assigned to
    /// the connections round-robin.
    fn due(&self, index: usize, now: Instant) -> usize {
        let all = self.load.rate.unwrap_or(0.0) * (now - self.start).as_secs_f64();
        ((all + index as f64) / self.load.connections as f64) as usize
    }

    /// Records a turn that ended.
    fn ended(&self, turn: &Pending) {
        let now = Instant::now();
        let latency = now - turn.began;
        let at = turn.began.saturating_duration_since(self.begin);
        let mut report = self.report.borrow_mut();
        report.ended += 1;
        let slowest = &mut report.slowest[usize::from(turn.error.is_some())];
        if latency > slowest.latency {
            *slowest = Slowest { latency, at, behind: turn.behind };
        }
        if turn.error.is_none() && turn.began >= self.begin && now <= self.measured_until.get() {
            report.done(now - self.begin, latency);
        }
        drop(report);
        if let Some(error) = &turn.error {
            self.error(&error.to_string());
        }
    }

    fn error(&self, text: &str) {
        self.report.borrow_mut().error(text);
        if self.load.ends_at_error {
            self.end.set(self.end.get().min(Instant::now()));
        }
    }
}

impl<L: Link> Lane<'_, L> {
    /// Sends turns and handles their replies until the load has ended and no turn is pending.
    async fn drive(mut self) -> io::Result<()> {
        let tick = self.run.load.rate.map_or(IDLE_TICK, |_| RATE_TICK);
        loop {
            let now = Instant::now();
            self.has_ended |= now >= self.run.end.get();
            if !self.has_ended {
                self.begin_turns(now);
            }
            match self.pending.front() {
                None if self.has_ended => return Ok(()),
                Some(Pending { began, .. }) if now - *began > REPLY_TIMEOUT => {
                    return Err(io::ErrorKind::TimedOut.into());
                }
                _ => {}
            }
            if let Ok(exchanged) = timeout(tick, self.link.exchange()).await {
                exchanged?;
            }
            while let Some(reply) = self.link.buffered_reply()? {
                self.take(&reply)?;
            }
        }
    }

    /// Begins the turns that are due and for which the pipeline has room.
    fn begin_turns(&mut self, now: Instant) {
        let RunningLoad { load, report, measured_until, .. } = self.run;
        let room = load.pipeline.saturating_sub(self.pending.len());
        let due = self.run.due(self.index, now);
        let wanted = load.rate.map_or(room, |_| due - self.due);
        self.due = due;
        let mut report = report.borrow_mut();
        report.held_back += wanted.saturating_sub(room) as u64;
        for _ in 0..wanted.min(room) {
            let Some(turn) = (self.run.turn)(self.index, self.turns) else {
                self.has_ended = true;
                if !load.whole {
                    measured_until.set(now.min(measured_until.get()));
                }
                return;
            };
            self.turns += 1;
            report.begun += 1;
            self.link.queue(&turn[0]);
            let behind = self.pending.len();
            self.pending.push_back(Pending {
                turn,
                step: 0,
                replies: 0,
                error: None,
                began: now,
                behind,
            });
        }
    }

    /// Takes a reply to the first unanswered turn.
    fn take(&mut self, reply: &Value) -> io::Result<()> {
        let first = self.pending.front_mut();
        let first = first.ok_or_else(|| io::Error::other("a reply without a request"))?;
        let checks = &first.turn[first.step].checks;
        if let Err(error) = checks[first.replies](reply) {
            first.error.get_or_insert(error);
        }
        first.replies += 1;
        let is_complete = first.replies == checks.len();
        let Some(mut turn) = self.pending.pop_front_if(|_| is_complete) else { return Ok(()) };
        turn.step += 1;
        turn.replies = 0;
        if turn.error.is_none() && turn.step < turn.turn.len() {
            self.link.queue(&turn.turn[turn.step]);
            self.pending.push_back(turn);
        } else {
            self.run.ended(&turn);
        }
        Ok(())
    }
}
