//! A stream to which entries come only by XADDALL, often behind a last id that others compete for.

use base::Entropy;
use checker::atomic::{self, Op};
use checker::history::{Id, Outcome};
use checker::replies::{id_of, judge, text_of};
use resp::Value;

use super::Client;
use crate::connection::entries_of;

const EVENTS: &str = "events";

impl Client {
    pub(super) async fn append_atomically(&mut self) {
        let values: Vec<u64> = (0..2 + self.entropy.below(3)).map(|_| self.value()).collect();
        let last_id = match self.entropy.below(4) {
            0 => None,
            // Wrong, once the stream has an entry.
            1 => Some((0, 0)),
            _ => self.read_last_id().await,
        };
        let mut request =
            request!["XADDALL", EVENTS, "IDMP", self.index.to_string(), values[0].to_string()];
        request.extend(last_id.into_iter().flat_map(|id| request!["IFLAST", text_of(id)]));
        for value in &values {
            let fields = self.fields(*value);
            request.extend(request!["FIELDS", (fields.len() / 2).to_string()]);
            request.extend(fields);
        }
        let mut outcome = judge(self.send(request.clone()).await.as_ref(), ids_of);
        // Some are repeated although they succeeded. A repetition that fails says nothing of the first.
        let repeats = outcome == Outcome::Unknown || self.entropy.below(4) == 0;
        if repeats && self.connect() {
            match (&outcome, judge(self.send(request).await.as_ref(), ids_of)) {
                (Outcome::Ok(first), Outcome::Ok(second)) => {
                    assert_eq!(*first, second, "a repeated append")
                }
                (Outcome::Ok(_), Outcome::Unknown) | (_, Outcome::Fail) => {}
                (_, second) => outcome = second,
            }
        }
        let op = Op { values, last_id, outcome };
        self.shared.trace.note(format_args!("client {} appends: {op:?}", self.index));
        self.shared.atomic.lock().push(op);
    }

    async fn read_last_id(&mut self) -> Option<Id> {
        let reply = self.send(request!["XREVRANGE", EVENTS, "+", "-", "COUNT", "1"]).await;
        reply.as_ref().and_then(entries_of)?.pop().map(|(id, _)| id)
    }

    /// Checks the history when there are no faults.
    pub(super) async fn check_atomic_appends(&mut self) {
        let reply = self.send(request!["XRANGE", EVENTS, "-", "+"]).await;
        let stream = reply.as_ref().and_then(entries_of).expect("XRANGE succeeds without faults");
        let violations = atomic::check(&self.shared.atomic.lock(), &stream);
        assert!(violations.is_empty(), "{}", violations.join("\n"));
    }
}

fn ids_of(reply: &Value) -> Option<Vec<Id>> {
    reply.as_items()?.iter().map(id_of).collect()
}
