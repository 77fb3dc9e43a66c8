//! Carries out the requests of `weir user add --data-dir`. The change goes through the meta group's
//! log like any other, and into the audit log.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use acl::RuleError;
use port_common::access::user_request::{Taken, UserRequest};
use port_common::access::{Access, CURRENT_WITHIN, ChangeError, audit};
use shard_api::ProposeError;

/// How often the data directory is searched for a request.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// The user in the audit log. No real user has spaces in its name.
const OWNER: &[u8] = b"owner of the data directory";

/// Why a user was not added. The text is the reply to the owner of the data directory, who must act.
#[derive(Debug, thiserror::Error)]
enum AddUserError {
    #[error("the node does not reach a majority: start the other nodes")]
    NoMajority,
    #[error("the user exists; --replace replaces its rights and its password")]
    Exists,
    #[error(transparent)]
    Rule(RuleError),
    #[error("{0}; repeat it with --replace")]
    Propose(#[source] ProposeError),
}

/// Polls `dir` for requests of `weir user add --data-dir` and carries them out, until the node ends.
pub(super) async fn serve(dir: PathBuf, access: Arc<Access>) {
    let mut has_failed = false;
    loop {
        tokio::time::sleep(LOOK_INTERVAL).await;
        let searched = dir.clone();
        // Not on this thread: the disk may hang.
        let Ok(found) = tokio::task::spawn_blocking(move || Taken::from_dir(&searched)).await
        else {
            return;
        };
        let had_failed = has_failed;
        has_failed = found.is_err();
        match found {
            Ok(Some(taken)) => {
                let result = match &taken.request {
                    Some(request) => audited(request, &dir, &access).await,
                    None => "the node cannot read the request: use its own `weir` program".into(),
                };
                drop(tokio::task::spawn_blocking(move || taken.reply(&result)).await);
            }
            Err(error) if !had_failed => {
                tracing::warn!(%error, "cannot take the request of `weir user add --data-dir`");
            }
            Ok(None) | Err(_) => {}
        }
    }
}

/// Adds the user, and records the attempt and its result in the audit log. Returns the text of that result.
async fn audited(request: &UserRequest, dir: &Path, access: &Access) -> String {
    let rules = audit::words(&request.user.rules(), |_, rule| rule.starts_with(b"#"));
    let action = format!("user add {} {rules}", String::from_utf8_lossy(&request.name));
    audit::record(OWNER, dir.display(), &action, audit::STARTED);
    let result = match add(request, access).await {
        Ok(()) => audit::OK.to_owned(),
        Err(error) => error.to_string(),
    };
    audit::record(OWNER, dir.display(), &action, &result);
    result
}

async fn add(request: &UserRequest, access: &Access) -> Result<(), AddUserError> {
    let UserRequest { name, user, replaces } = request;
    if tokio::time::timeout(CURRENT_WITHIN, access.current()).await.is_err() {
        return Err(AddUserError::NoMajority);
    }
    if !replaces && access.find(name).is_some() {
        return Err(AddUserError::Exists);
    }
    match access.change(|_| Ok([(name.clone(), Some(user.encode()))].into())).await {
        Ok(_) => Ok(()),
        Err(ChangeError::Rule(error)) => Err(AddUserError::Rule(error)),
        Err(ChangeError::Propose(error)) => Err(AddUserError::Propose(error)),
    }
}
