//! `weir health`: exits with 0 if a node passes a check, by default that it is ready, has disk space,
//! and accepts appends.

use std::time::Duration;

use tls::Connector;
use tokio::time::{Instant, sleep, timeout};

use crate::cli::{Check, Health};
use crate::command_error::CommandError;
use crate::local::http;
use crate::local::ports::{self, Port};
use crate::out;
use crate::runtime::block_on;

const REPEAT_INTERVAL: Duration = Duration::from_millis(250);

/// Why a check has not passed.
enum Failure {
    /// It may pass later.
    NotYet(CommandError),
    /// Waiting doesn't help.
    Final(CommandError),
}

pub(crate) fn run(args: &Health) -> Result<(), CommandError> {
    if args.http.contains("://") {
        let text = "write HOST:PORT, without a scheme. For HTTPS, add --tls-ca";
        return Err(CommandError::request(format!("--http {}: {text}", args.http)));
    }
    let tls = args.tls.connector()?;
    block_on(async {
        let began = Instant::now();
        let mut noted = String::new();
        loop {
            let error = match check(args, tls.as_ref()).await {
                Ok(()) => return Ok(()),
                Err(Failure::NotYet(error)) if began.elapsed() < args.wait.unwrap_or_default() => {
                    error.to_string()
                }
                Err(Failure::NotYet(error) | Failure::Final(error)) => return Err(error),
            };
            if error != noted {
                out::note(format!("waiting: {error}"));
                noted = error;
            }
            sleep(REPEAT_INTERVAL).await;
        }
    })
}

async fn check(args: &Health, tls: Option<&Connector>) -> Result<(), Failure> {
    let address = &args.http;
    let (path, passed, failed) = match args.check {
        Check::Ready => ("/readyz", "ready", "not ready"),
        Check::Node => ("/readyz/node", "ready", "not ready"),
        Check::Stop => ("/readyz/stop", "safe to stop", "not safe to stop"),
    };
    let limit = Duration::from_secs(args.timeout.max(1));
    let response = timeout(limit, http::get(address, path, tls)).await;
    if !matches!(&response, Ok(Ok(response)) if response.status != 400)
        && let Some(text) = ports::obstacle(address, Port::Http, tls, limit).await
    {
        return Err(Failure::Final(CommandError::request(text)));
    }
    let error = match response {
        Ok(Ok(response)) => match (response.status, response.body.trim()) {
            (200, text) if text == passed => return Ok(()),
            (200, text) => CommandError::request(format!("{address}: {text}")),
            (300..500, _) if args.check != Check::Ready => {
                let text = format!("{address} has no {path}: its version is older than this check");
                return Err(Failure::Final(CommandError::request(text)));
            }
            (_, text) => CommandError::request(format!("{address}: {failed}: {text}")),
        },
        Ok(Err(error)) => CommandError::machine(format!("{address}: {error}")),
        Err(_) => {
            CommandError::machine(format!("{address}: no reply within {} s", limit.as_secs()))
        }
    };
    Err(Failure::NotYet(error))
}
