//! The states of a process's threads, as Linux reports them, for reports about a process that makes
//! no progress.

use std::fs;
use std::path::Path;

/// The threads of a process (`self` is the current one): the name of each, its state, and the
/// kernel function in which it waits. Empty if that can't be read.
pub fn threads_of(process: &str) -> String {
    let tasks = fs::read_dir(Path::new("/proc").join(process).join("task"));
    let threads = tasks.into_iter().flatten().flatten().map(|task| {
        let read = |name| fs::read_to_string(task.path().join(name)).unwrap_or_default();
        let stat = read("stat");
        let state = stat.rsplit(") ").next().and_then(|rest| rest.chars().next()).unwrap_or('?');
        format!("{} {state} {}", read("comm").trim_end(), read("wchan").trim_end())
    });
    threads.collect::<Vec<_>>().join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thread_is_reported_with_its_name() {
        let report =
            std::thread::Builder::new().name("named".to_owned()).spawn(|| threads_of("self"));
        let report = report.unwrap().join().unwrap();
        assert!(report.split("; ").any(|one| one.starts_with("named R")), "{report}");
        assert_eq!(threads_of("none"), "");
    }
}
