//! A count of the entries and items that a call visits, so that tests can bound the cost of a
//! command without a clock. Outside of tests counting does nothing, and no decision depends on it.

#[cfg(test)]
thread_local! {
    static STEPS: std::cell::Cell<u64> = const { std::cell::Cell::new(0) };
}

/// Counts one visited entry of a block, item of a list, or step of a transaction.
#[inline]
pub(crate) fn count() {
    #[cfg(test)]
    STEPS.with(|steps| steps.set(steps.get() + 1));
}

/// The steps that `run` takes.
#[cfg(test)]
pub(crate) fn of<T>(run: impl FnOnce() -> T) -> u64 {
    STEPS.with(|steps| steps.set(0));
    run();
    STEPS.with(std::cell::Cell::get)
}
