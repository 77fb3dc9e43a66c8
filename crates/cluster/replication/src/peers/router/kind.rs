//! Kinds of messages between nodes.

pub(crate) const APPEND: u8 = 1;
pub(crate) const APPEND_END: u8 = 2;
pub(crate) const APPENDED: u8 = 3;
/// The append's session is unknown to this node, or closed.
pub(crate) const APPEND_LOST: u8 = 4;
pub(crate) const CALL: u8 = 5;
pub(crate) const ANSWER: u8 = 6;
pub(crate) const REFUSAL: u8 = 7;
/// A notice for listeners; it gets no reply.
pub(crate) const NOTICE: u8 = 8;
/// The sender's replicas and leaderships; it gets no reply.
pub(crate) const REPORT: u8 = 9;
/// The sender's vitals; it gets no reply.
pub(crate) const BULLETIN: u8 = 10;
/// Shows that the lane of log entries works. Its head is empty, or padding.
pub(crate) const BEAT: u8 = 11;
/// The other variants of `BusMessage`; they get no reply.
pub(crate) const SCRIPT_NOTICE: u8 = 12;
pub(crate) const SCRIPTS_ANSWERED: u8 = 13;
pub(crate) const NOTICE_BARRIER: u8 = 14;
