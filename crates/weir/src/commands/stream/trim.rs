//! `weir stream trim`: says what it will remove, and then removes it.

use weir_client::{Client, EntryId, Error, Trim};

use crate::cli::stream as cli;
use crate::cli::values::{implausible_time_warning, with_time};
use crate::command_error::CommandError;
use crate::commands::cluster::with_client;
use crate::commands::{confirm, listing};
use crate::out;

pub(super) fn run(args: &cli::Trim) -> Result<(), CommandError> {
    let cli::Trim { stream, common, .. } = args;
    let (count, length) =
        with_client(&common.cluster, async |client| removed_and_all(client, args).await)?;
    let before = args.before.map(|id| format!(" before {}", with_time(id))).unwrap_or_default();
    let left = match count.map(|count| length.saturating_sub(count)) {
        Some(0) => ", and leaves it empty".to_owned(),
        Some(left) => format!(", and leaves {left}"),
        None => String::new(),
    };
    let effect = format!("this removes {}{before} from {stream}{left}", confirm::entries(count));
    confirm::ask_or_tell(&effect, args.yes || count == Some(0))?;

    let trim = args.keep_newest.map(Trim::Newest).or(args.before.map(Trim::From));
    let trim = trim.expect("one of the two arguments is required");
    let removed =
        with_client(&common.cluster, async |client| client.trim(stream.clone(), trim).await)?;
    listing::print_counts(&[("removed", removed)], common.json);
    Ok(())
}

/// How many entries the trim would remove, if that can be found out, and how many the stream has.
async fn removed_and_all(client: &Client, args: &cli::Trim) -> Result<(Option<u64>, u64), Error> {
    // Trimming a mistyped key would succeed.
    let stream = client.describe(args.stream.clone()).await?;
    args.before
        .and_then(|it| implausible_time_warning(it, stream.last_id))
        .into_iter()
        .for_each(out::note);
    let count = match args.before.map(|id| id.previous().unwrap_or(EntryId::MIN)) {
        None => args.keep_newest.map(|kept| stream.length.saturating_sub(kept)),
        Some(last) if last >= stream.last_id => Some(stream.length),
        // A trim may be the way past a damaged entry.
        Some(last) => client.count(args.stream.clone(), EntryId::MIN..=last).await.ok(),
    };
    Ok((count, stream.length))
}
