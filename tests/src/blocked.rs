//! Counts the blocked clients of a node, so that a test appends only once its readers wait.

use anyhow::ensure;

use crate::client::Client;
use crate::timeouts::HANG_LIMIT;
use crate::wait;

/// Waits until this many clients of a node are blocked.
///
/// # Errors
/// They are not, in time.
pub fn until_blocked(client: &mut Client, count: usize) -> anyhow::Result<()> {
    wait::until("readers to be blocked", HANG_LIMIT, || check_blocked(client, count))
}

/// Checks that a node has exactly `count` blocked clients.
///
/// # Errors
/// The node's reply to `INFO clients`, if it has another number.
pub fn check_blocked(client: &mut Client, count: usize) -> anyhow::Result<()> {
    let info = client.text("INFO clients");
    // Line ends are escaped in the displayed reply.
    ensure!(info.contains(&format!("blocked_clients:{count}\\r")), info);
    Ok(())
}
