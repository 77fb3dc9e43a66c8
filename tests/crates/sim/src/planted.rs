//! Selects the planted defect of a simulation, and lists the seeds known to find each.
//! `base::planted` defines the defects; each is implemented where it belongs.

use base::planted::{Bug, POSSIBLE};

/// A line for each defect: its name, a seed that finds it (`-` if none is known), and the options
/// that this needs.
const KNOWN: &str = include_str!("planted.txt");

/// Parses a defect's name.
pub(crate) fn bug(name: &str) -> anyhow::Result<Bug> {
    if !POSSIBLE {
        anyhow::bail!("no defect can be planted in this build: use scripts/planted");
    }
    let found = Bug::ALL.iter().copied().find(|bug| bug.name() == name);
    found.ok_or_else(|| {
        let names: Vec<&str> = Bug::ALL.iter().map(|bug| bug.name()).collect();
        anyhow::anyhow!("choose one of {}", names.join(", "))
    })
}

/// Activates a defect in this process.
pub(crate) fn plant(bug: Bug) {
    #[cfg(feature = "planted")]
    base::planted::plant(bug);
    #[cfg(not(feature = "planted"))]
    unreachable!("{} can't be an option of this build", bug.name());
}

/// Lists all defects, each with the seed known to find it.
pub(crate) fn list() -> String {
    let known = |bug: &Bug| KNOWN.lines().find_map(|line| line.strip_prefix(bug.name()));
    let line = |bug: &Bug| {
        format!("{:<26} seed{:<12} {}\n", bug.name(), known(bug).unwrap_or_default(), bug.what())
    };
    Bug::ALL.iter().map(line).collect()
}

/// The result of a simulation that ended without a message.
pub(crate) const HANGS: &str = "it hangs";

/// The message of a failed simulation's panic, in one line.
pub(crate) fn panic_message(stderr: &str) -> String {
    const LENGTH_MAX: usize = 160;
    let Some((_, message)) = stderr.rsplit_once("panicked at ") else {
        return HANGS.to_owned();
    };
    let message = message.split_once("\nnote: ").map_or(message, |(message, _)| message);
    let words: Vec<&str> = message.split_whitespace().skip(1).collect();
    words.join(" ").chars().take(LENGTH_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_defect_has_a_line_with_its_seed() {
        let known: Vec<&str> = KNOWN.lines().filter_map(|line| line.split(' ').next()).collect();
        let names: Vec<&str> = Bug::ALL.iter().map(|bug| bug.name()).collect();
        assert_eq!(known, names);
        for line in KNOWN.lines() {
            let seed = line.split(' ').nth(1).unwrap_or_default();
            assert!(seed == "-" || seed.parse::<u64>().is_ok(), "neither seed nor `-`: {line}");
        }
    }

    #[test]
    fn a_panic_message_is_shortened_to_one_line() {
        let stderr = "a warning\n\nthread 'main' (7) panicked at src/x.rs:1:2:\nviolations: [\n    \
                      one,\n]\nnote: how to see more\n";
        assert_eq!(panic_message(stderr), "violations: [ one, ]");
        assert_eq!(panic_message("killed\n"), HANGS);
    }
}
