//! Refuses a cluster that is too old, before any request is sent. Older nodes would ignore the newer fields of requests.

use std::sync::atomic::Ordering;

use tokio::time::timeout_at;
use tonic::Status;

use crate::call::{Retries, Route};
use crate::connect::ChosenNode;
use crate::error::Effect;
use crate::gate::expired;
use crate::{Client, Detail, Error};

/// The format of the previous release, 0.9.0, which every request on streams and groups needs.
const OLDEST: u32 = 18;

impl Client {
    /// Fails unless this client works with the cluster. Only the first calls ask a node.
    pub(crate) async fn check_cluster(&self) -> Result<(), Error> {
        self.require_format(|| Retries::new(self), |_, _| {}).await
    }

    /// As [`Client::check_cluster`], with the caller's timeouts. `on_failure` is told of each attempt that fails.
    pub(crate) async fn check_cluster_with(
        &self,
        retries: Retries,
        on_failure: impl Fn(&ChosenNode, &Status),
    ) -> Result<(), Error> {
        self.require_format(|| retries, on_failure).await
    }

    async fn require_format(
        &self,
        retries: impl FnOnce() -> Retries,
        on_failure: impl Fn(&ChosenNode, &Status),
    ) -> Result<(), Error> {
        let has_it = || self.0.format.load(Ordering::Relaxed) >= OLDEST;
        if has_it() {
            return Ok(());
        }
        let retries = retries();
        let asking = timeout_at(retries.deadline, self.0.asking_for_format.lock()).await;
        let _asking = asking.map_err(|_| expired())?;
        if has_it() {
            return Ok(());
        }
        let on_failure = &on_failure;
        let attempt = |node: ChosenNode| async move {
            let failure = match self.brief_status_of(node.clone()).await {
                // A node that is starting may not know the format yet.
                Ok(status) if !status.get_ref().ready && status.get_ref().format < OLDEST => {
                    Status::unavailable("the node is not ready")
                }
                Ok(status) => return Ok(status),
                Err(failure) => failure,
            };
            on_failure(&node, &failure);
            Err(failure)
        };
        let used =
            self.call_with(retries, Route::AnyNode, Effect::Read, attempt).await?.format.max(1);
        if used >= OLDEST {
            return Ok(());
        }
        let message = format!(
            "the cluster's format is {used}, and this library needs {OLDEST}: upgrade all nodes, then run \
             `weir upgrade finish`"
        );
        Err(Error::Refused(Detail::because("FORMAT_TOO_OLD", message)))
    }
}
