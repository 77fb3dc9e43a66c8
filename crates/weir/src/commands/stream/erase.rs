//! `weir stream erase`: counts what a selection matches, asks, and erases it.

use weir_client::{Erased, Erasure};

use crate::cli::stream::Erase;
use crate::command_error::CommandError;
use crate::commands::cluster::with_client;
use crate::commands::{confirm, listing};
use crate::out;

pub(super) fn run(args: &Erase) -> Result<(), CommandError> {
    let mut erasure = Erasure::of(args.stream.clone())
        .selection(args.selection.with_state(None))
        .remove_unmatched_results(args.remove_unmatched_results);
    if !args.ids.is_empty() {
        erasure = erasure.ids(args.ids.iter().copied());
    }
    let erase = |is_dry_run| {
        with_client(&args.common.cluster, async |client| {
            client.erase(erasure.clone().dry_run(is_dry_run)).await
        })
    };
    if !args.yes && !args.dry_run {
        let Erased { entries, dead_letters, scheduled, results, .. } = erase(true)?;
        confirm::ask(&format!(
            "this erases for good from {}: entries ({entries}), dead letters ({dead_letters}), scheduled entries \
             ({scheduled}) and results ({results})",
            args.stream
        ))?;
    }
    let erased = erase(args.dry_run)?;
    let counts = [
        ("entries", erased.entries),
        ("dead_letters", erased.dead_letters),
        ("scheduled", erased.scheduled),
        ("results", erased.results),
        ("unmatched_results", erased.unmatched_results),
    ];
    listing::print_counts(&counts, args.common.json);
    if erased.unmatched_results > 0 {
        out::note(
            "the entries of the unmatched results are gone, so they stay; --remove-unmatched-results removes them all",
        );
    }
    out::note(if args.dry_run {
        "nothing was changed"
    } else {
        "the bytes stay on the nodes' disks until `weir vacuum`"
    });
    Ok(())
}
