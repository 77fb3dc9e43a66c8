//! `weir shards lower-clock`: sets the clocks of shards back that have run ahead, and lists the keys
//! whose times stay.

use std::collections::BTreeSet;

use weir_client::{Client, Error};

use crate::cli::shards::LowerClock;
use crate::command_error::CommandError;
use crate::commands::backup_files::time;
use crate::commands::{cluster, confirm};
use crate::out;

/// Advice for the operator about keys that still have a timestamp from the wrong clock, by kind of timestamp.
const REMEDIES: [(&str, &str); 4] = [
    (
        "id",
        "new entries continue behind the last id, so an age removes them late. Limit the stream by \
         length, or delete it once it is consumed",
    ),
    ("expiry", "the key expires late. Set its expiry again, or delete it if it is a lock"),
    ("pause", "a group of the stream resumes late. Run `weir group resume`"),
    ("schedule", "entries are due late. `weir stream scheduled` lists them: schedule them again"),
];

pub(super) fn run(args: &LowerClock) -> Result<(), CommandError> {
    crate::runtime::block_on(async {
        let client = cluster::connect(&args.cluster).await?;
        let failed = |error| cluster::failed(&args.cluster, &error);
        let status = client.brief_status().await.map_err(failed)?;
        let shards = Vec::from_iter(status.slots.iter().map(|it| it.shard));
        let ahead = print_ahead(&client, &shards).await.map_err(failed)?;
        if ahead.is_empty() {
            out::print("no shard's clock is ahead of the nodes' clocks");
        } else if !args.dry_run {
            if !args.yes {
                confirm::ask("if the nodes' clocks are right, these shards will go back to them")?;
            }
            for shard in ahead {
                client.lower_clock(shard).await.map_err(failed)?;
                out::print(format!("lowered the clock of shard {shard}"));
            }
        }
        print_keys(&client, &shards).await.map_err(failed)
    })
}

/// Prints and returns the shards whose clock is ahead of the nodes' time.
async fn print_ahead(client: &Client, shards: &[u32]) -> Result<Vec<u32>, Error> {
    let mut ahead = Vec::new();
    for &shard in shards {
        let page = client.keys_ahead(shard, 0).await?;
        if page.ahead_ms > 0 {
            let own = time(page.wrong_ms);
            let right = time(page.wrong_ms.saturating_sub(page.ahead_ms));
            out::print(format!("shard {shard} is at {own}, and the nodes are at {right}"));
            ahead.push(shard);
        }
    }
    Ok(ahead)
}

async fn print_keys(client: &Client, shards: &[u32]) -> Result<(), Error> {
    let mut kinds = BTreeSet::new();
    for &shard in shards {
        let mut position = Some(0);
        while let Some(from) = position {
            let page = client.keys_ahead(shard, from).await?;
            for found in page.keys {
                if kinds.is_empty() {
                    out::print("these keys keep a time of the wrong clock:");
                }
                out::print(format!("  {:8}  {}", found.time, out::word(&found.key)));
                kinds.insert(found.time);
            }
            position = Some(page.next).filter(|next| *next > 0);
        }
    }
    for (kind, remedy) in REMEDIES.iter().filter(|(kind, _)| kinds.contains(*kind)) {
        out::print(format!("{kind}: {remedy}"));
    }
    Ok(())
}
