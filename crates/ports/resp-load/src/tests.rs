//! Loads on simulated time, over links that answer each word in its own way.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::io;
use std::time::Duration;

use resp::Value;
use tokio::time::{Instant, sleep, sleep_until};

use crate::{Link, Load, Report, Step, Turn};

/// How long after the start of a load LATE is answered.
const LATE: Duration = Duration::from_secs(2);

const REQUEST_BYTES: usize = b"*1\r\n$4\r\nWORD\r\n".len();

struct Scripted {
    late: Instant,
    words: VecDeque<Vec<u8>>,
    reply: Option<Value>,
}

impl Link for Scripted {
    fn queue(&mut self, step: &Step) {
        self.words.extend(step.bytes.chunks(REQUEST_BYTES).map(|request| request[8..12].to_vec()));
    }

    async fn exchange(&mut self) -> io::Result<()> {
        let Some(word) = self.words.front() else { return std::future::pending().await };
        sleep(Duration::from_millis(1)).await;
        self.reply = Some(match &word[..] {
            b"GOOD" => Value::Simple("OK".into()),
            b"FAIL" => Value::Error("BUSY x".into()),
            b"LATE" => {
                sleep_until(self.late).await;
                Value::Simple("OK".into())
            }
            _ => return Err(io::ErrorKind::UnexpectedEof.into()),
        });
        self.words.pop_front();
        Ok(())
    }

    fn buffered_reply(&mut self) -> io::Result<Option<Value>> {
        Ok(self.reply.take())
    }
}

/// Runs a load. `turn` returns the words of each step.
async fn run(load: Load, turn: impl Fn(usize) -> Option<Vec<Vec<&'static str>>>) -> Report {
    let late = Instant::now() + LATE;
    let open = async |_| Ok(Scripted { late, words: VecDeque::new(), reply: None });
    let check = |reply: &Value| reply.as_error().map_or(Ok(()), |error| Err(error.to_owned()));
    let step = |words: Vec<&str>| {
        words.into_iter().fold(Step::default(), |step, word| step.ask(&[word], check))
    };
    let turn = |_, number| Some(turn(number)?.into_iter().map(step).collect::<Turn>());
    load.run_over(open, &turn).await
}

#[tokio::test(start_paused = true)]
async fn the_steps_of_a_turn_are_measured_together() {
    let duration = Duration::from_secs(20);
    let load = Load { connections: 2, pipeline: 1, duration, whole: true, ..Load::default() };
    let steps = || vec![vec!["GOOD", "GOOD"], vec!["LATE"]];
    let report = run(load, |number| (number < 3).then(steps)).await;
    assert_eq!((report.begun, report.ended, report.done_count()), (6, 6, 6));
    assert_eq!(report.errors_count(), 0);
    assert!(report.latencies_us.max() >= 1_990_000, "{report:?}");
    assert!(report.duration < duration, "{report:?}");
}

#[tokio::test(start_paused = true)]
async fn after_an_error_reply_or_a_closed_connection_the_load_goes_on() {
    let words = RefCell::new(["FAIL", "STOP"].into_iter());
    let duration = Duration::from_secs(2);
    let load = Load { connections: 1, pipeline: 1, duration, ..Load::default() };
    let word = || words.borrow_mut().next().unwrap_or("GOOD");
    let report = run(load, |_| Some(vec![vec![word()]])).await;
    assert_eq!(report.errors["BUSY x"], 1);
    assert_eq!(report.errors_count(), 2, "{report:?}");
    assert!(report.done_count() > 0, "{report:?}");
}

#[tokio::test(start_paused = true)]
async fn turns_at_a_fixed_rate_do_not_wait_for_replies_but_for_room() {
    let duration = Duration::from_millis(1_200);
    let load =
        Load { connections: 1, pipeline: 1_000, rate: Some(50.0), duration, ..Load::default() };
    let report = run(load.clone(), |_| Some(vec![vec!["LATE"]])).await;
    assert!((55..=60).contains(&report.begun) && report.held_back == 0, "{report:?}");
    let report = run(Load { pipeline: 5, ..load }, |_| Some(vec![vec!["LATE"]])).await;
    assert!(report.begun == 5 && report.held_back > 0, "{report:?}");
    assert_eq!(report.ended, 5);
}
