//! How a stream stores its entries: the open block at its end, the sealed blocks, and their index.

pub(crate) mod block;
pub(crate) mod deletions;
pub(crate) mod index;
pub(crate) mod index_entry;
pub(crate) mod index_page;
pub(super) mod listpack;
pub(super) mod paging;
pub(crate) mod residents;
pub(crate) mod section;
pub(crate) mod tail;
