//! Serves the client ports while a node waits for its enrolment. Clients are turned away at once, so
//! that they try another node instead of waiting in the kernel's queue.

use std::io;
use std::time::Duration;

use tls::Policy;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};
use transport::enrolment::Obstacle;

use crate::node::listeners::ClientListeners;

/// The pause after a failed `accept`, which would fail again at once.
const PAUSE: Duration = Duration::from_millis(100);

/// Turns clients away until the result is dropped. The listeners stay open.
pub(super) fn open(
    listeners: &ClientListeners,
    tls: Policy,
    obstacle: watch::Receiver<Option<Obstacle>>,
) -> io::Result<DropGuard> {
    let share = |listener: &std::net::TcpListener| TcpListener::from_std(listener.try_clone()?);
    let stopping = CancellationToken::new();
    let guard = stopping.clone().drop_guard();
    for listener in [share(&listeners.resp)?, share(&listeners.resp_cluster)?] {
        tokio::spawn(stopping.clone().run_until_cancelled_owned(close_connections(listener)));
    }
    tokio::spawn(grpc_port::serve_unenrolled(share(&listeners.grpc)?, tls, obstacle, stopping));
    Ok(guard)
}

async fn close_connections(listener: TcpListener) {
    loop {
        if listener.accept().await.is_err() {
            tokio::time::sleep(PAUSE).await;
        }
    }
}
