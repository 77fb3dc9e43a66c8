//! `weir append --atomic`: appends all entries or none.

use weir_client::limits::APPEND_ALL_ENTRIES;
use weir_client::{AppendAll, Client, Conditions, Error};

use super::input;
use crate::cli;
use crate::command_error::CommandError;
use crate::commands::cluster;
use crate::out;
use port_common::entry_json::Fields;

/// Appends the entry of the arguments, or else those of stdin, and prints their ids.
pub(super) async fn run(
    client: &Client,
    args: &cli::Append,
    fields: Option<Fields>,
) -> Result<(), CommandError> {
    let entries = match fields {
        Some(fields) => vec![fields],
        None => {
            let too_many = format!("--atomic takes at most {APPEND_ALL_ENTRIES} entries");
            input::all(args, APPEND_ALL_ENTRIES, &too_many).await?
        }
    };
    let append = entries.into_iter().fold(AppendAll::to(args.stream.clone()), AppendAll::entry);
    let conditions = match args.together.if_last {
        Some(id) => Conditions::default().last_id(id),
        None => Conditions::default(),
    };
    let appending = client.append_all(append, conditions);
    let appended = cluster::report_delay(appending, cluster::obstacle(client)).await;
    appended.map_err(|error| failed(args, &error))?.into_iter().for_each(out::print);
    Ok(())
}

fn failed(args: &cli::Append, error: &Error) -> CommandError {
    let failed = cluster::failed(&args.cluster, error);
    match error {
        Error::Unknown(_) => failed.with_hint("either all entries were appended, or none"),
        Error::Refused(detail) if let Some(id) = detail.metadata.get("last_id") => {
            failed.with_hint(&format!("it is {id}, so nothing was appended"))
        }
        _ => failed.with_hint("nothing was appended"),
    }
}
