//! `weir stream trim`: says what it will remove, and then removes it.

mod unfinished;

use weir_client::{Client, EntryId, Error, Trim};

use self::unfinished::Unfinished;

use crate::cli::stream as cli;
use crate::cli::values::{implausible_time_warning, with_time};
use crate::command_error::CommandError;
use crate::commands::cluster::with_client;
use crate::commands::{confirm, listing};
use crate::out;

pub(super) fn run(args: &cli::Trim) -> Result<(), CommandError> {
    let cli::Trim { stream, common, .. } = args;
    let Plan { count, length, unfinished } =
        with_client(&common.cluster, async |client| Plan::of(client, args).await)?;
    let before = args.before.map(|id| format!(" before {}", with_time(id))).unwrap_or_default();
    let left = match count.map(|count| length.saturating_sub(count)) {
        Some(0) => ", and leaves it empty".to_owned(),
        Some(left) => format!(", and leaves {left}"),
        None => String::new(),
    };
    let effect = format!(
        "this removes {}{before} from {}{left}",
        confirm::entries(count),
        out::word(stream.as_bytes())
    );
    match unfinished.warning() {
        Some(warning) if args.yes => out::note(format!("{effect}. {warning}")),
        Some(warning) => confirm::ask(&format!("{effect}. {warning}"))?,
        None => confirm::ask_or_tell(&effect, args.yes || count == Some(0))?,
    }

    let trim = args.keep_newest.map(Trim::Newest).or(args.before.map(Trim::From));
    let trim = trim.expect("one of the two arguments is required");
    let removed =
        with_client(&common.cluster, async |client| client.trim(stream.clone(), trim).await)?;
    listing::print_counts(&[("removed", removed)], common.json);
    Ok(())
}

/// What a trim will do.
struct Plan {
    /// How many entries it removes, if that can be found out.
    count: Option<u64>,
    /// How many the stream has.
    length: u64,
    unfinished: Unfinished,
}

impl Plan {
    async fn of(client: &Client, args: &cli::Trim) -> Result<Self, Error> {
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
        let unfinished = match count {
            _ if stream.groups.is_empty() || count == Some(0) => Unfinished::Counted(Vec::new()),
            Some(count) => {
                Unfinished::count(client, &args.stream, stream.length.saturating_sub(count)).await
            }
            None => Unfinished::Unknown,
        };
        Ok(Self { count, length: stream.length, unfinished })
    }
}
