//! Notes whether the load has done its rarer things yet, so that a short run can go on until it has.

use std::sync::atomic::{AtomicBool, Ordering};

use checker::history::{OpKind, Outcome};

#[derive(Default)]
pub(super) struct Coverage {
    has_repeated: AtomicBool,
    has_claimed: AtomicBool,
    has_removed: AtomicBool,
}

impl Coverage {
    /// An append was sent again under its producer id.
    pub(super) fn note_repetition(&self) {
        self.has_repeated.store(true, Ordering::Relaxed);
    }

    pub(super) fn note(&self, what: &OpKind) {
        match what {
            OpKind::Claim { ids, outcome: Outcome::Ok(()), .. } if !ids.is_empty() => {
                self.has_claimed.store(true, Ordering::Relaxed);
            }
            OpKind::Trim { outcome: Outcome::Ok(1..), .. }
            | OpKind::Delete { outcome: Outcome::Ok(1..), .. } => {
                self.has_removed.store(true, Ordering::Relaxed);
            }
            _ => {}
        }
    }

    pub(super) fn is_complete(&self) -> bool {
        let all = [&self.has_repeated, &self.has_claimed, &self.has_removed];
        all.iter().all(|it| it.load(Ordering::Relaxed))
    }
}
