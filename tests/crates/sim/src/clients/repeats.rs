//! Two repeats, each in a stream of its own, which clients declare again and again.

use std::time::Duration;

use checker::repeats::{self, Sighting};
use checker::replies::count_of;
use tokio::time::{Instant, sleep};

use super::Client;

const PERIOD_MS: u64 = 2000;

/// After the clocks are set, a node needs up to 5 s to see that, and 5 s more to follow. Until then a
/// leader whose timers were slow is behind its shard's clock, and nothing becomes due.
const CLOCKS_FOLLOWED_WITHIN: Duration = Duration::from_secs(10);

/// The streams, each with its rule for that period.
const REPEATS: [(&str, [&str; 2]); 2] =
    [("every", ["EVERY", "2000"]), ("cron", ["CRON", "*/2 * * * * *"])];

impl Client {
    pub(super) async fn declare_repeats(&mut self) {
        for (stream, rule) in REPEATS {
            self.declare(stream, rule).await;
        }
    }

    async fn declare(&mut self, stream: &'static str, rule: [&str; 2]) -> Option<Sighting> {
        let declare =
            request!["XSCHEDULE", stream, rule[0], rule[1], "NAME", "n", "REPLACE", "f", "v"];
        let steps = vec![declare, request!["XSCHEDULED", stream], request!["XLEN", stream]];
        let [_, page, length] = &self.transact(steps).await?[..] else { return None };
        let entry = page.as_items()?.get(1)?.as_items()?.first()?;
        let sighting = Sighting {
            stream,
            due_ms: count_of(entry.as_items()?.get(1)?)?,
            length: count_of(length)?,
        };
        self.shared.trace.note(format_args!("client {} sees {sighting:?}", self.index));
        self.shared.repeats.lock().push(sighting);
        Some(sighting)
    }

    /// Without faults, checks that the repeats go on, cancels them, and checks all sightings.
    pub(super) async fn finish_repeats(&mut self) {
        for (stream, rule) in REPEATS {
            let before = self.declare(stream, rule).await.expect("it succeeds without faults");
            let deadline = Instant::now() + CLOCKS_FOLLOWED_WITHIN;
            loop {
                let has_right_time = Instant::now() >= deadline;
                sleep(Duration::from_millis(PERIOD_MS * 3 / 2)).await;
                let after = self.declare(stream, rule).await.expect("it succeeds without faults");
                if before.length < after.length {
                    break;
                }
                assert!(!has_right_time, "a repeat has stopped: {after:?}");
            }
            self.send(request!["XUNSCHEDULE", stream, "n"]).await;
        }
        let violations = repeats::check(PERIOD_MS, self.shared.repeats.lock().clone());
        assert!(violations.is_empty(), "{}", violations.join("\n"));
    }
}
