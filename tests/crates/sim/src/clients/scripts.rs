//! Scripts, which run inside `apply` on every replica. Their effects join the histories of the plain
//! commands, so the same checkers judge them.

use base::Entropy;
use checker::history::{OpKind, Stream};
use checker::replies::{id_of, judge};
use resp::Value;

use super::{Client, key};

/// Appends an entry for every four arguments, and returns their ids.
const APPEND: &str = "local ids = {} \
    for at = 1, #ARGV, 4 do \
        ids[#ids + 1] = redis.call('XADD', KEYS[1], '*', \
            ARGV[at], ARGV[at + 1], ARGV[at + 2], ARGV[at + 3]) \
    end \
    return ids";

impl Client {
    pub(super) async fn append_by_script(&mut self, stream: Stream) {
        let values: Vec<u64> = (0..1 + self.entropy.below(3)).map(|_| self.value()).collect();
        let mut request = request!["EVAL", APPEND, "1", key(stream)];
        request.extend(values.iter().flat_map(|value| self.fields(*value)));
        let call = self.now();
        let replies = match self.send(request).await {
            Some(Value::Array(ids)) => ids,
            Some(error) => {
                let is_of_script = error.as_error().is_none_or(|text| text.starts_with("ERR"));
                assert!(!is_of_script, "the script has failed: {error}");
                vec![error; values.len()]
            }
            None => Vec::new(),
        };
        for (at, value) in values.into_iter().enumerate() {
            let outcome = judge(replies.get(at), id_of);
            self.note(stream, call, OpKind::Add { value, once: None, outcome });
        }
    }
}
