//! Decides whether a command is sent or withdrawn when both happen at once. Says nothing about
//! whether it was applied.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

const UNSENT: u8 = 0;
const SENT: u8 = 1;
const WITHDRAWN: u8 = 2;

/// Shared by the caller that waits for a command and the gateway that sends it.
#[derive(Clone, Debug, Default)]
pub struct SendState {
    state: Arc<AtomicU8>,
}

impl SendState {
    /// Must be called before each send of the command. Returns `false` if the command was withdrawn
    /// and must not be sent.
    pub fn begin_send(&self) -> bool {
        let is_first_send = self.change(UNSENT, SENT);
        is_first_send || self.state.load(Ordering::Acquire) == SENT
    }

    /// Every leader that received the command has refused it: it can be withdrawn again.
    pub fn refused(&self) {
        self.change(SENT, UNSENT);
    }

    /// Withdraws the command. Returns `true` if it was certainly never proposed; it never will be
    /// then.
    pub fn withdraw(&self) -> bool {
        self.change(UNSENT, WITHDRAWN)
    }

    fn change(&self, from: u8, to: u8) -> bool {
        self.state.compare_exchange(from, to, Ordering::AcqRel, Ordering::Acquire).is_ok()
    }
}
