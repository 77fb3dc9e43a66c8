//! The program's allocator, and two ways to make it give up freed memory, which no budget counts.
//!
//! mimalloc keeps freed memory for at least a second. That is fast, but a thousand clients that read megabytes make
//! it keep about 100 MiB. So a thread returns that memory to the kernel when a node comes close to its limit. The
//! thread never refuses a request and never frees what is in use.
//!
//! mimalloc also lets each thread keep an empty page for each size class that it has used, about 8 MiB in all. Only
//! that thread can release them.

use std::time::Duration;

use port_common::metrics::resident_bytes;

/// After an overload, glibc's allocator requests every large buffer from the kernel and returns it
/// at once. A node with it reached only a quarter of its throughput from before the overload.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The threshold lies below the limit by a quarter of the limit, but by this much at most.
const RESERVE_BYTES_MAX: u64 = 256 << 20;

/// The highest rate at which a node's resident memory is assumed to grow.
const GROWTH_BYTES_PER_MS: u64 = 2 << 20;

const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// mimalloc releases an empty page after this many collections by its thread: `MI_RETIRE_CYCLES` in its source.
const COLLECTIONS_UNTIL_RELEASE: u32 = 32;

/// Releases the empty pages of the calling thread, so that other threads can use them.
///
/// Sled's seven threads need this. They pad their writes with buffers of any size, but allocate too rarely for
/// mimalloc to collect their pages by itself. A node would grow by about 1 MiB a minute, and by up to 60 MiB.
pub(crate) fn release_empty_pages() {
    // One forced collection would release them too. But it also returns memory to the kernel that busy threads are
    // about to reuse.
    for _ in 0..COLLECTIONS_UNTIL_RELEASE {
        mimalloc::collect(false);
    }
}

/// Starts a thread that returns freed memory to the kernel whenever the resident memory is close to `limit_bytes`.
/// The thread runs until the process ends.
pub(crate) fn return_freed_memory_near(limit_bytes: u64) -> std::io::Result<()> {
    let watch = move || {
        loop {
            let room_bytes = threshold(limit_bytes).saturating_sub(resident_bytes());
            if room_bytes == 0 {
                // With `force`, this also returns the pages that other threads have released.
                mimalloc::collect(true);
            }
            std::thread::sleep(time_to_fill(room_bytes));
        }
    };
    std::thread::Builder::new().name("allocator".to_owned()).spawn(watch)?;
    Ok(())
}

/// Once the resident memory reaches this size, freed memory is returned to the kernel.
fn threshold(limit_bytes: u64) -> u64 {
    limit_bytes - (limit_bytes / 4).min(RESERVE_BYTES_MAX)
}

/// How long the thread can sleep without missing the threshold.
fn time_to_fill(room_bytes: u64) -> Duration {
    Duration::from_millis(room_bytes / GROWTH_BYTES_PER_MS).clamp(PAUSE_MIN, PAUSE_MAX)
}

#[cfg(test)]
mod tests {
    use std::sync::{Barrier, Mutex};

    use super::*;

    const MIB: u64 = 1 << 20;

    /// Held by each test that measures the memory of the whole process.
    static MEASURING: Mutex<()> = Mutex::new(());

    #[test]
    fn a_node_is_watched_more_closely_the_nearer_it_is_to_its_limit() {
        assert_eq!(threshold(512 * MIB), 384 * MIB);
        assert_eq!(threshold(8192 * MIB), 7936 * MIB);
        assert_eq!(time_to_fill(0), PAUSE_MIN);
        assert_eq!(time_to_fill(200 * MIB), Duration::from_millis(100));
        assert_eq!(time_to_fill(7000 * MIB), PAUSE_MAX);
    }

    #[test]
    fn memory_that_another_thread_has_freed_goes_back_to_the_kernel() {
        let _alone = MEASURING.lock();
        let use_and_free = || {
            let buffers = vec![vec![1_u8; 8 << 20]; 16];
            let while_used = resident_bytes();
            drop(std::hint::black_box(buffers));
            while_used
        };
        let while_used = std::thread::scope(|scope| scope.spawn(use_and_free).join().unwrap());
        mimalloc::collect(true);
        assert!(resident_bytes() < while_used - 64 * MIB);
    }

    #[test]
    fn idle_threads_keep_no_memory_for_the_sizes_that_they_have_used() {
        const THREADS: usize = 16;
        let _alone = MEASURING.lock();
        let all_threads = Barrier::new(THREADS + 1);
        let use_every_size_and_rest = || {
            for kib in 10..=80 {
                drop(std::hint::black_box(vec![vec![1_u8; kib << 10]; 400 / kib]));
            }
            release_empty_pages();
            all_threads.wait();
            // A thread that ends releases its pages anyway, so it stays until the memory is measured.
            all_threads.wait();
        };
        mimalloc::collect(true);
        let before = resident_bytes();
        let at_rest = std::thread::scope(|scope| {
            for _ in 0..THREADS {
                scope.spawn(use_every_size_and_rest);
            }
            all_threads.wait();
            mimalloc::collect(true);
            let at_rest = resident_bytes();
            all_threads.wait();
            at_rest
        });
        let kept_mib = at_rest.saturating_sub(before) / MIB;
        assert!(kept_mib < 24, "the threads keep {kept_mib} MiB");
    }
}
