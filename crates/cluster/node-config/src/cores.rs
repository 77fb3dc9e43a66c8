//! The default number of threads, from the cores that the process may use.

/// The most threads that a node gets by default. The one thread that talks to peers does about an
/// eighth of the work for an append, so more of them would wait for it.
const DEFAULT_MAX: usize = 8;

/// The default number of threads: half of the cores, within bounds. The other half of the cores is for
/// the journal, the store, the connections to peers and the kernel.
pub fn default_threads(cores: usize) -> usize {
    (cores / 2).clamp(1, DEFAULT_MAX)
}

/// The cores that this process may use, within the limits of its container.
pub fn count() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_of_the_cores_get_a_thread() {
        assert_eq!([1, 2, 4, 16, 64].map(default_threads), [1, 1, 2, 8, 8]);
    }
}
