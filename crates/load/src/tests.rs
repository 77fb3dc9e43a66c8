//! Loads on a small server that answers each word in its own way.

use std::cell::RefCell;
use std::time::Duration;

use resp::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep_until};

use crate::{Load, Report, Step, Turn};

/// How long after its start the server answers LATE.
const LATE: Duration = Duration::from_secs(2);

async fn serve(mut stream: TcpStream, late: Instant) {
    let mut request = *b"*1\r\n$4\r\nWORD\r\n";
    while stream.read_exact(&mut request).await.is_ok() {
        let reply = match &request[8..12] {
            b"GOOD" => "+OK\r\n",
            b"FAIL" => "-BUSY x\r\n",
            b"LATE" => {
                sleep_until(late).await;
                "+OK\r\n"
            }
            _ => return,
        };
        stream.write_all(reply.as_bytes()).await.unwrap();
    }
}

/// Runs a load. `turn` returns the words of each step.
async fn run(load: Load, turn: impl Fn(usize) -> Option<Vec<Vec<&'static str>>>) -> Report {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addresses = vec![listener.local_addr().unwrap().to_string()];
    let late = Instant::now() + LATE;
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve(stream, late));
        }
    });
    let check = |reply: &Value| reply.as_error().map_or(Ok(()), |error| Err(error.to_owned()));
    let step = |words: Vec<&str>| {
        words.into_iter().fold(Step::default(), |step, word| step.ask(&[word], check))
    };
    let turn = |_, number| Some(turn(number)?.into_iter().map(step).collect::<Turn>());
    Load { addresses, ..load }.run(&turn).await
}

#[tokio::test]
async fn the_steps_of_a_turn_are_measured_together() {
    let duration = Duration::from_secs(20);
    let load = Load { connections: 2, pipeline: 1, duration, whole: true, ..Load::default() };
    let steps = || vec![vec!["GOOD", "GOOD"], vec!["LATE"]];
    let report = run(load, |number| (number < 3).then(steps)).await;
    assert_eq!((report.begun, report.ended, report.done_count()), (6, 6, 6));
    assert_eq!(report.errors_count(), 0);
    assert!(report.latencies_us.max() > 300_000, "{report:?}");
    assert!(report.duration < duration, "{report:?}");
}

#[tokio::test]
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

#[tokio::test]
async fn turns_at_a_fixed_rate_do_not_wait_for_replies_but_for_room() {
    let duration = Duration::from_millis(1_200);
    let load =
        Load { connections: 1, pipeline: 1_000, rate: Some(50.0), duration, ..Load::default() };
    let report = run(load.clone(), |_| Some(vec![vec!["LATE"]])).await;
    assert!((20..=60).contains(&report.begun) && report.held_back == 0, "{report:?}");
    let report = run(Load { pipeline: 5, ..load }, |_| Some(vec![vec!["LATE"]])).await;
    assert!(report.begun == 5 && report.held_back > 0, "{report:?}");
    assert_eq!(report.ended, 5);
}
