//! A node's disk space and memory in `weir status`.

use bytesize::ByteSize;
use serde::Serialize;
use weir_client::NodeResources;

/// The JSON keys are part of the interface.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(super) struct ResourcesView {
    disk_free_bytes: u64,
    disk_size_bytes: u64,
    state_memory_bytes: u64,
    state_memory_limit_bytes: u64,
}

impl ResourcesView {
    pub(super) fn of(resources: NodeResources) -> Self {
        Self {
            disk_free_bytes: resources.disk_free_bytes,
            disk_size_bytes: resources.disk_size_bytes,
            state_memory_bytes: resources.state_memory_bytes,
            state_memory_limit_bytes: resources.state_memory_limit_bytes,
        }
    }

    /// The free disk space, and how much of their memory the shards hold.
    pub(super) fn cells(self) -> [String; 2] {
        let disk = (self.disk_size_bytes > 0).then(|| ByteSize(self.disk_free_bytes).to_string());
        let percent = (100 * self.state_memory_bytes).checked_div(self.state_memory_limit_bytes);
        let memory =
            percent.map(|it| format!("{it} % of {}", ByteSize(self.state_memory_limit_bytes)));
        [disk, memory].map(|cell| cell.unwrap_or_else(|| "-".to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_node_does_not_say_is_not_shown_as_zero() {
        assert_eq!(ResourcesView::default().cells(), ["-", "-"]);
        let full = ResourcesView {
            disk_free_bytes: 0,
            disk_size_bytes: 1 << 30,
            state_memory_bytes: 3 << 20,
            state_memory_limit_bytes: 4 << 20,
        };
        assert_eq!(full.cells(), ["0 B", "75 % of 4.0 MiB"]);
    }
}
