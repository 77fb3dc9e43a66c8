//! Divides settlements into requests, and sends the last ones of a consumer whose runtime has ended.

use std::fmt;
use std::iter::{Peekable, from_fn};

use weir_proto::v1;

use crate::call::method;
use crate::groups::about;
use crate::warning::warn;
use crate::{ConsumerGroup, Detail, Error, limits};

/// Takes as many settlements as one request may have.
pub(super) fn next_request(
    unsent: &mut Peekable<impl Iterator<Item = v1::Settlement>>,
) -> Vec<v1::Settlement> {
    let mut results_bytes = 0;
    let next = || {
        let next = unsent.next_if(|_| results_bytes < limits::REQUEST_RESULTS_BYTES)?;
        results_bytes += next.result().len() + next.saved().len();
        Some(next)
    };
    from_fn(next).take(limits::REQUEST_ITEMS).collect()
}

/// Blocks until the settlements are answered, and warns if they are not.
pub(super) fn settle_without_runtime(group: &ConsumerGroup, settlements: Vec<v1::Settlement>) {
    let settle = || {
        if let Err(error) = settle_on_new_runtime(group, settlements) {
            warn(format_args!(
                "the last settlements have failed, so their entries may come again: {error}"
            ));
        }
    };
    // This thread may still be inside the old runtime, where tokio refuses to block on a new one.
    std::thread::scope(|scope| drop(std::thread::Builder::new().spawn_scoped(scope, settle)));
}

fn settle_on_new_runtime(
    group: &ConsumerGroup,
    settlements: Vec<v1::Settlement>,
) -> Result<(), Error> {
    let unknown = |why: &dyn fmt::Display| Error::Unknown(Detail::new(why.to_string()));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|why| unknown(&why))?;
    let settled = runtime.block_on(async {
        tokio::time::timeout(limits::LAST_SETTLING_TIME, settle(group, settlements)).await
    });
    runtime.shutdown_background();
    settled.map_err(|why| unknown(&why))?
}

async fn settle(group: &ConsumerGroup, settlements: Vec<v1::Settlement>) -> Result<(), Error> {
    let client = group.client.on_this_runtime()?;
    let mut unsent = settlements.into_iter().peekable();
    while unsent.peek().is_some() {
        let settlements = next_request(&mut unsent);
        let message = about!(group, SettleRequest { settlements });
        client.idempotent(message, method!(groups, settle)).await?;
    }
    Ok(())
}
