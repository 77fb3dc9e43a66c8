//! Rewrites requests for a cluster whose format is older than they need.

use base::{Feature, Format};
use streams::KeyType;
use streams::command::{Command, GroupCommand, SettlementCommand, Step};
use streams::delivery::Action;
use streams::query::Query;

/// Removes the type filter from a scan if a cluster with this `format` does not support that filter.
/// Such a cluster has only streams, so a scan for another type is made to return nothing.
pub fn fit_scan(query: &mut Query, format: Format) {
    let Query::Scan { position, only, .. } = query else { return };
    match only.take_if(|only| !format.has(only.feature())) {
        // Such a cluster has nothing but streams.
        None | Some(KeyType::Stream) => {}
        // There are no such keys, so the scan begins at its end.
        Some(KeyType::String | KeyType::Collection(_)) => *position = u64::MAX,
    }
}

/// Rewrites a command that needs a newer format into the command that older releases made of the same
/// request, if they accepted it: they dropped a job's result and the reason of a retry or release, and knew
/// fewer key types in a scan and fewer options of a policy.
pub fn fit_command(command: &mut Command, format: Format) {
    match command {
        Command::Transaction(transaction) => {
            for step in &mut transaction.steps {
                if let Step::Query(query) = step {
                    fit_scan(query, format);
                }
            }
        }
        Command::Settlement(SettlementCommand::Settle { settlements, .. }) => {
            for (_, action) in settlements {
                match action {
                    Action::Complete(_) => *action = Action::Ack,
                    Action::Retry { reason, .. } | Action::Release { reason, .. }
                        if !format.has(Feature::Reasons) =>
                    {
                        reason.clear();
                    }
                    _ => {}
                }
            }
        }
        Command::Group(GroupCommand::UpdatePolicy { patch, .. }) => patch.fit(format),
        _ => {}
    }
}
