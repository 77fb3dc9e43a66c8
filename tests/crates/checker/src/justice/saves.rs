//! Judges saved values: nobody sees the value of a save that was refused, and no delivery lacks one that was confirmed.

#[derive(Debug, Default)]
pub struct Saves {
    /// Each attempt saves its own place in this list.
    pub attempts: Vec<Attempt>,
    pub sightings: Vec<Sighting>,
}

#[derive(Debug)]
pub struct Attempt {
    pub job: usize,
    /// When the reply came, and whether the save was accepted.
    pub reply: Option<(u64, bool)>,
}

/// What a delivery, or the state of an open job, has shown.
#[derive(Debug)]
pub struct Sighting {
    pub job: usize,
    pub at_ms: u64,
    pub value: Option<usize>,
}

/// `is_surely_before` tells whether a reply at the first time came before what was seen at the second.
pub(super) fn check(
    saves: &Saves,
    is_surely_before: impl Fn(u64, u64) -> bool,
) -> impl Iterator<Item = String> {
    let Saves { attempts, sightings } = saves;
    sightings.iter().filter_map(move |seen| {
        let is_confirmed = |it: &Attempt| {
            it.job == seen.job
                && matches!(it.reply, Some((ms, true)) if is_surely_before(ms, seen.at_ms))
        };
        let wrong = match seen.value.map(|it| &attempts[it]) {
            Some(Attempt { reply: Some((_, false)), .. }) => "its save was refused",
            Some(attempt) if attempt.job != seen.job => "it was saved for another job",
            None if attempts.iter().any(is_confirmed) => "a save was confirmed before",
            _ => return None,
        };
        Some(format!("saved value: {seen:?}, but {wrong}"))
    })
}
