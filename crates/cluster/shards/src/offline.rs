//! Works on the data directories of stopped nodes: reads them for a backup, verifies and promotes them.

mod checkpoint;
mod directory;
mod finding;
mod lineage;
mod promotion;
mod promotion_plan;
mod repair;
mod replay;
mod slots;
mod stopped_nodes;
#[cfg(test)]
mod tests;
mod verify;

pub use directory::{OfflineEnvironment, open_archive};
pub use finding::Finding;
pub use lineage::{Unfenced, lift_fence};
pub use promotion::{Promotion, PromotionSurvey};
pub use stopped_nodes::StoppedNodes;
pub use verify::{ArchiveReport, verify_archive};
