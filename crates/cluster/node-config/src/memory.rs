//! How the memory limit of the process is divided. It is that of the control group, such as a container's or
//! systemd's `MemoryMax` and `MemoryHigh`, or else the machine's memory. It is read once; nothing here watches memory.

use std::path::Path;

const MIB: u64 = 1 << 20;

/// The default where nothing limits the process.
const UNLIMITED_DEFAULT: u64 = 1024 * MIB;

/// The smallest `limits.memory` with which a node works.
pub(crate) const BYTES_MIN: u64 = 64 * MIB;
pub(crate) const BYTES_MAX: u64 = 1 << 40;

/// The memory that an idle node uses.
const PROGRAM_BYTES: u64 = 64 * MIB;

/// The smallest `limits.process_memory`.
pub(crate) const PROCESS_BYTES_MIN: u64 = BYTES_MIN + PROGRAM_BYTES;

/// The memory that an overloaded node uses beyond `limits.memory`: see docs/reference/limits.md.
const OVERHEAD_BYTES: u64 = 384 * MIB;

/// Version 1 of control groups has no word for "no limit", and shows a number close to 2^63.
const NO_LIMIT_MIN: u64 = 1 << 60;

/// The default of `limits.memory` for this memory limit: half of it, within bounds. The other half is
/// for overhead, and for the kernel's socket buffers and page cache, which count towards the limit.
fn default_bytes(limit: Option<u64>) -> u64 {
    let Some(limit) = limit else { return UNLIMITED_DEFAULT };
    (limit / 2).min(limit.saturating_sub(OVERHEAD_BYTES)).clamp(BYTES_MIN, BYTES_MAX)
}

/// The `limits.memory` in effect. A configured value is lowered to the default if it leaves too little of the limit
/// for the overhead and the least state, because the kernel would kill the node once its caches are full.
pub(crate) fn effective_bytes(configured: Option<u64>, limit: Option<u64>) -> u64 {
    let default = default_bytes(limit);
    let fits = |bytes: &u64| {
        *bytes <= default || limit.is_none_or(|limit| bytes + OVERHEAD_BYTES + limit / 8 <= limit)
    };
    configured.filter(fits).unwrap_or(default)
}

/// The memory for the states of a node's shards: half of what the program and `limits.memory` leave of the
/// limit, and at least an eighth of the limit. A replica that catches up by a snapshot holds its old and its
/// new state for a moment.
pub(crate) fn state_bytes(limit: u64, memory_bytes: u64) -> u64 {
    (limit.saturating_sub(memory_bytes + PROGRAM_BYTES) / 2).max(limit / 8)
}

/// The bytes that this process's control group may use, or the machine's memory if that is less.
/// `None` if the group has no limit.
pub(crate) fn limit() -> Option<u64> {
    let groups = std::fs::read_to_string("/proc/self/cgroup").ok()?;
    let limit = limit_in(Path::new("/sys/fs/cgroup"), &groups)?;
    Some(limit.min(machine_bytes()))
}

pub(crate) fn machine_bytes() -> u64 {
    let machine = rustix::system::sysinfo();
    machine.totalram.saturating_mul(machine.mem_unit.into())
}

/// The lowest limit of the groups and their ancestors. `groups` has lines `ID:CONTROLLERS:PATH`.
///
/// A container may see the host's path, and its own group at `root`. The walk then ends there.
fn limit_in(root: &Path, groups: &str) -> Option<u64> {
    let of_line = |line: &str| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        let is_cgroup_v1 = controllers.split(',').any(|it| it == "memory");
        let of_group = |group: &Path| match controllers {
            "" => cgroup_v2_limit(&root.join(group)),
            _ if is_cgroup_v1 => cgroup_v1_limit(&root.join("memory").join(group)),
            _ => None,
        };
        Path::new(path.trim_start_matches('/')).ancestors().filter_map(of_group).min()
    };
    groups.lines().filter_map(of_line).min().filter(|bytes| *bytes < NO_LIMIT_MIN)
}

/// Above `memory.high`, the kernel throttles a process so hard that its peers take it for dead.
fn cgroup_v2_limit(group: &Path) -> Option<u64> {
    ["memory.max", "memory.high"]
        .into_iter()
        .filter_map(|file| number_in(&group.join(file), ""))
        .min()
}

/// The statistics also show the limit of an ancestor that a container can't see.
fn cgroup_v1_limit(group: &Path) -> Option<u64> {
    let own = number_in(&group.join("memory.limit_in_bytes"), "");
    own.into_iter().chain(number_in(&group.join("memory.stat"), "hierarchical_memory_limit ")).min()
}

/// The number that follows `label` in a line of a file.
fn number_in(file: &Path, label: &str) -> Option<u64> {
    std::fs::read_to_string(file)
        .ok()?
        .lines()
        .find_map(|line| line.strip_prefix(label)?.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit_with(groups: &str, files: &[(&str, &str)]) -> Option<u64> {
        let root = tempfile::tempdir().unwrap();
        for (path, text) in files {
            let path = root.path().join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, format!("{text}\n")).unwrap();
        }
        limit_in(root.path(), groups)
    }

    #[test]
    fn the_state_gets_half_of_what_is_left_and_never_nothing() {
        let of_limit = |mib| state_bytes(mib * MIB, default_bytes(Some(mib * MIB))) / MIB;
        assert_eq!([128, 512, 1024, 8192].map(of_limit), [16, 160, 224, 2016]);
    }

    #[test]
    fn the_lowest_limit_of_a_group_and_its_ancestors_counts() {
        assert_eq!(limit_with("0::/\n", &[("memory.max", "500")]), Some(500));
        let nested = [("a/b/memory.max", "max"), ("a/memory.max", "700"), ("c/memory.max", "1")];
        assert_eq!(limit_with("0::/a/b\n", &nested), Some(700));
        let version_1 = "5:cpu,cpuacct:/docker/1\n4:memory:/docker/1\n0::/\n";
        assert_eq!(limit_with(version_1, &[("memory/memory.limit_in_bytes", "900")]), Some(900));
    }

    #[test]
    fn a_group_without_a_limit_has_none_in_either_version() {
        assert_eq!(limit_with("0::/\n", &[("memory.max", "max")]), None);
        let unlimited = [("memory/memory.limit_in_bytes", "9223372036854771712")];
        assert_eq!(limit_with("4:memory:/\n", &unlimited), None);
        assert_eq!(limit_with("0::/a\n", &[]), None);
    }

    #[test]
    fn the_default_leaves_room_for_the_overhead_and_the_page_cache() {
        let of = |limit_mib: u64| default_bytes(Some(limit_mib * MIB)) / MIB;
        assert_eq!([128, 512, 768, 2048, 65_536].map(of), [64, 128, 384, 1024, 32_768]);
        assert_eq!(default_bytes(None), 1024 * MIB);
    }

    #[test]
    fn a_throttling_limit_and_the_limit_of_a_hidden_ancestor_count() {
        assert_eq!(
            limit_with("0::/\n", &[("memory.max", "max"), ("memory.high", "400")]),
            Some(400)
        );
        let hidden = [
            ("memory/memory.limit_in_bytes", "9223372036854771712"),
            (
                "memory/memory.stat",
                "cache 7\nhierarchical_memory_limit 600\nhierarchical_memsw_limit 5",
            ),
        ];
        assert_eq!(limit_with("4:memory:/pod/1\n", &hidden), Some(600));
    }

    #[test]
    fn configured_memory_is_lowered_only_if_it_does_not_fit_the_limit() {
        let of = |(mib, limit_mib): (u64, u64)| {
            effective_bytes(Some(mib * MIB), Some(limit_mib * MIB)) / MIB
        };
        assert_eq!(
            [(1024, 512), (100, 512), (1024, 1024), (6144, 8192)].map(of),
            [128, 100, 512, 6144]
        );
    }
}
