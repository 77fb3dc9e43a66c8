//! Pairs each request with the replies that arrived before it was sent: the only order that clocks
//! prove.

use std::time::Duration;

/// Returns the requests in the order of sending, each with the greatest reply that arrived before
/// it.
pub(crate) fn before_each<Q, A: Copy>(
    mut requests: Vec<(Duration, Q)>,
    mut replies: Vec<(Duration, A)>,
    greater: impl Fn(A, A) -> A,
) -> Vec<(Q, Option<A>)> {
    requests.sort_by_key(|(call, _)| *call);
    replies.sort_by_key(|(ret, _)| *ret);
    let mut replies = replies.into_iter().peekable();
    let mut greatest = None;
    let before = |(call, request)| {
        while let Some((_, reply)) = replies.next_if(|(ret, _)| *ret < call) {
            greatest = Some(greatest.map_or(reply, |greatest| greater(greatest, reply)));
        }
        (request, greatest)
    };
    requests.into_iter().map(before).collect()
}
