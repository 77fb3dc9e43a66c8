//! `weir stream trim`: says what it will remove, and then removes it.

mod unfinished;

use std::cmp::Ordering;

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
    let Plan { trim, count, length, unfinished } =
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

    let removed =
        with_client(&common.cluster, async |client| client.trim(stream.clone(), trim).await)?;
    listing::print_counts(&[("removed", removed)], common.json);
    Ok(())
}

/// What a trim will do.
struct Plan {
    /// It removes no entry that is appended after the plan, and none because of such an entry.
    trim: Trim,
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
        let after_last = stream.last_id.next().unwrap_or(EntryId::MAX);
        let trim = match (args.before, args.keep_newest) {
            (Some(before), _) => Trim::From(before.min(after_last)),
            (None, kept) => {
                let kept = kept.expect("one of the two arguments is required");
                // A trim may be the way past a damaged entry, which no count gets past.
                first_kept(client, &args.stream, stream.last_id, kept)
                    .await
                    .map_or(Trim::Newest(kept), Trim::From)
            }
        };
        Ok(Self { trim, count, length: stream.length, unfinished })
    }
}

/// An id from which on the stream has the newest `kept` entries up to `last_id`, and no older one. It is found by halving.
async fn first_kept(
    client: &Client,
    stream: &str,
    last_id: EntryId,
    kept: u64,
) -> Result<EntryId, Error> {
    let id_of = |number: u128| EntryId::new((number >> u64::BITS) as u64, number as u64);
    let mut low = 0;
    let mut high =
        (u128::from(last_id.ms) << u64::BITS | u128::from(last_id.seq)).saturating_add(1);
    while low < high {
        let middle = low.midpoint(high);
        match client.count(stream.to_owned(), id_of(middle)..=last_id).await?.cmp(&kept) {
            Ordering::Greater => low = middle + 1,
            Ordering::Equal => return Ok(id_of(middle)),
            Ordering::Less => high = middle,
        }
    }
    Ok(id_of(low))
}
