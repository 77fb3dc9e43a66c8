//! `weir restore`: sends the pieces of a backup to a cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use backup::{Manifest, Outline, Piece};
use base::{Entropy, OsEntropy};
use bytes::Bytes;
use node_config::FORMING_SHARDS_MAX;
use weir_client::backup::{self as message, ClusterData, RestoreRequest};
use weir_client::{Client, Defaults, Error};

use super::backup_files::{Tally, began};
use super::restore_existing::Comparison;
use super::restore_input::Input;
use super::{cluster, restore_defaults};
use crate::cli::backup::Restore;
use crate::cli::{Cluster, Login};
use crate::command_error::CommandError;
use crate::local::cluster as local;
use crate::local::files::Plan;
use crate::out;
use crate::runtime::block_on_with_io;

/// A request is sent before it exceeds this size: about one log entry.
const REQUEST_BYTES: usize = 1 << 20;

pub(super) fn run(args: &Restore) -> Result<(), CommandError> {
    if args.rename.is_some() && args.stream.len() > 1 {
        return Err(CommandError::request("--as needs exactly one --stream"));
    }
    block_on_with_io(async {
        let mut source = Input::open(args).await?;
        if args.check {
            let totals = source.verify(&args.stream).await?;
            out::print(format!("the backup from {} is intact: {totals}", began(source.manifest())));
            return Ok(());
        }
        let source = source.verified(args).await?;
        match &args.data_dir {
            Some(dir) => into_new_cluster(args, source, dir).await,
            None => restore(args, source, &args.cluster).await,
        }
    })
}

async fn into_new_cluster(args: &Restore, source: Input, dir: &Path) -> Result<(), CommandError> {
    if dir.read_dir().is_ok_and(|mut names| names.next().is_some()) {
        return Err(CommandError::request(format!(
            "{} is not empty: name a new --data-dir",
            dir.display()
        )));
    }
    // After splits, a backup may have more shards than a cluster can form with.
    let shards = u64::from(args.shards.unwrap_or(source.manifest().shards)).min(FORMING_SHARDS_MAX);
    let mut plan = Plan {
        nodes: args.nodes_count,
        shards,
        base_port: args.base_port.unwrap_or(6379),
        extra: String::new(),
    };
    plan.check()?;
    if let Some(port) = local::ports_in_use(plan.ports()).first() {
        let free = local::free_base(&plan).filter(|_| args.base_port.is_none());
        plan.base_port = free.ok_or_else(|| {
            CommandError::machine(format!("port {port} is in use: name another --base-port"))
        })?;
    }
    let nodes = local::nodes_of(dir, &plan)?;
    let target = Cluster {
        nodes: nodes.iter().map(|(_, it)| it.node.listen.grpc.to_string()).collect(),
        login: Login::default(),
        timeout: args.cluster.timeout,
    };
    let mut cluster = local::Cluster::start(&nodes)?;
    let restored = async {
        cluster.ready(|_| ()).await?;
        restore(args, source, &target).await
    }
    .await;
    cluster.stop().await;
    restored?;
    out::print(format!(
        "start it, at port {}, with: weir dev --data-dir {}",
        plan.base_port,
        dir.display()
    ));
    Ok(())
}

async fn restore(args: &Restore, mut source: Input, target: &Cluster) -> Result<(), CommandError> {
    let client = cluster::connect(target).await?;
    let manifest = source.manifest().clone();
    let failed = |error| match error {
        Error::Exists(_) => CommandError::request(
            "the cluster has keys: restore into a new one, or name single keys with --stream; \
             --resume continues an interrupted restore",
        ),
        error => cluster::failed(target, &error),
    };
    let is_whole = args.stream.is_empty() && manifest.streams.is_empty();
    client
        .restore(RestoreRequest { only_if_empty: is_whole && !args.resume, ..Default::default() })
        .await
        .map_err(failed)?;
    let status = client.status().await.map_err(failed)?;
    if status.format < manifest.format {
        return Err(CommandError::request(format!(
            "the backup has format {}: upgrade the cluster first",
            manifest.format
        )));
    }
    let defaults = restore_defaults::read(&client).await.map_err(failed)?;
    if let Some(name) = &args.rename {
        restore_defaults::check_new_name(&defaults, name)?;
    }
    let mut sender = Sender {
        args,
        target,
        client: &client,
        attempt: OsEntropy.next_u64(),
        pieces: Vec::new(),
        bytes: 0,
        outlines: BTreeMap::new(),
        comparison: Comparison::new(&client, target, &defaults),
    };
    let tally = sender.send_all(&mut source, &defaults).await?;
    let complete = source.check_losses(&tally, &args.stream);
    let totals = source.totals(tally, &args.stream)?;
    // Last, because the users of the backup may end this client's rights. The cluster of the backup
    // itself keeps its own: it may have removed a user since.
    let added = if is_whole && status.cluster_id != manifest.cluster {
        add_users_and_settings(&client, &manifest)
            .await
            .map_err(|error| failed(error).with_hint(RESUME))?
    } else {
        Vec::new()
    };
    out::print(format!("restored {totals} from {}", began(&manifest)));
    if !added.is_empty() {
        out::print(format!("added users and settings: {}", added.join(", ")));
    }
    let compared = sender.comparison.finish();
    complete.and(compared)
}

const RESUME: &str = "the keys restored so far stay: continue with --resume";

/// Adds those that the cluster doesn't have, and returns their names.
async fn add_users_and_settings(
    client: &Client,
    manifest: &Manifest,
) -> Result<Vec<String>, Error> {
    let settings = manifest.settings.iter().map(|(name, value)| message::Setting {
        name: String::from_utf8_lossy(name).into_owned(),
        value: *value,
    });
    let mut new = ClusterData {
        settings: settings.collect(),
        users: parts(manifest.users.clone()),
        defaults: parts(manifest.defaults.clone()),
    };
    let own = client.back_up_cluster().await?;
    new.settings.retain(|new| own.settings.iter().all(|it| it.name != new.name));
    new.users.retain(|new| own.users.iter().all(|it| it.name != new.name));
    new.defaults.retain(|new| own.defaults.iter().all(|it| it.name != new.name));
    let names = new
        .users
        .iter()
        .map(|it| out::word(&it.name))
        .chain(new.settings.iter().map(|it| it.name.clone()))
        .chain(new.defaults.iter().map(|it| format!("the defaults of {}", out::word(&it.name))))
        .collect();
    client.restore(RestoreRequest { cluster: Some(new), ..Default::default() }).await?;
    Ok(names)
}

fn parts(parts: Vec<(Bytes, Bytes)>) -> Vec<message::Part> {
    parts.into_iter().map(|(name, value)| message::Part { name, value }).collect()
}

/// Gathers pieces into requests.
struct Sender<'a> {
    args: &'a Restore,
    target: &'a Cluster,
    client: &'a Client,
    attempt: u64,
    pieces: Vec<message::Piece>,
    bytes: usize,
    /// With --resume: the keys whose last piece has yet to be sent.
    outlines: BTreeMap<Bytes, Outline>,
    comparison: Comparison<'a>,
}

impl Sender<'_> {
    /// Sends the wanted keys.
    async fn send_all(
        &mut self,
        source: &mut Input,
        defaults: &[Defaults],
    ) -> Result<Tally, CommandError> {
        let Restore { stream: only, rename, .. } = self.args;
        let mut tally = source.tally("restored", only);
        // A stream that sends dead letters gets its last piece at the end of its shard. Otherwise a
        // dead letter could create its stream before that is restored.
        let mut deferred = Vec::new();
        let mut is_deferred = false;
        let mut current_shard = None;
        let mut warned_prefixes = BTreeSet::new();
        loop {
            let next = source.next_piece().await.map_err(|failed| failed.with_hint(RESUME))?;
            let shard = next.as_ref().map(|(shard, _)| *shard);
            if shard != current_shard {
                current_shard = shard;
                for last in deferred.drain(..) {
                    self.push(last).await?;
                }
            }
            let Some((_, mut piece)) = next else { break };
            if !only.is_empty() && !only.iter().any(|key| *key == piece.key) {
                continue;
            }
            tally.add(&piece);
            for group in backup::remove_own_dead_letter(&mut piece) {
                tally.note(format!(
                    "the group {} sent its dead letters to its own stream {}: it now has no \
                     MAXDELIVER and no DEADLETTER",
                    out::word(&group),
                    out::word(&piece.key)
                ));
            }
            if let Some(name) = rename {
                piece.key = name.clone().into();
            }
            if let Some(found) =
                restore_defaults::new_limits(defaults, source.manifest(), &piece.key)
                && warned_prefixes.insert(&found.prefix)
            {
                tally.note(format!(
                    "this cluster's defaults of the prefix {} apply to {}, and may remove entries",
                    out::word(&found.prefix),
                    out::word(&piece.key)
                ));
            }
            // The key before may have been lost, and then had no last piece.
            is_deferred &= piece.number > 0;
            is_deferred |= backup::names_dead_letter(&piece);
            if piece.is_last && is_deferred {
                is_deferred = false;
                piece.is_last = false;
                deferred.push(Piece {
                    key: Bytes::copy_from_slice(&piece.key),
                    number: piece.number + 1,
                    is_last: true,
                    parts: Vec::new(),
                });
            }
            self.push(piece).await?;
        }
        self.flush().await?;
        Ok(tally)
    }

    async fn push(&mut self, piece: Piece) -> Result<(), CommandError> {
        if self.bytes + piece.bytes() > REQUEST_BYTES
            || self.pieces.len() == weir_client::limits::REQUEST_ITEMS
        {
            self.flush().await?;
        }
        self.bytes += piece.bytes();
        if self.args.resume {
            self.outlines.entry(piece.key.clone()).or_default().add(&piece);
        }
        self.pieces.push(message::Piece {
            key: piece.key,
            number: piece.number,
            last: piece.is_last,
            parts: parts(piece.parts),
        });
        Ok(())
    }

    async fn flush(&mut self) -> Result<(), CommandError> {
        let finished: BTreeSet<Bytes> =
            self.pieces.iter().filter(|it| it.last).map(|it| it.key.clone()).collect();
        let request = RestoreRequest {
            attempt: self.attempt,
            pieces: std::mem::take(&mut self.pieces),
            ..Default::default()
        };
        let existing = self
            .client
            .restore(request)
            .await
            .map_err(|error| cluster::failed(self.target, &error).with_hint(RESUME))?;
        if let Some(key) = existing.first()
            && !self.args.resume
        {
            return Err(CommandError::request(format!(
                "the key {} exists: restore it under another name with --stream and --as, delete \
                 it, or leave it out with --resume",
                out::word(key)
            )));
        }
        let existing: BTreeSet<Bytes> = existing.into_iter().collect();
        let outlines = finished.iter().filter_map(|key| self.outlines.remove_entry(key));
        let left_out = outlines.filter(|(key, _)| existing.contains(key)).collect();
        self.comparison.compare(left_out).await;
        self.bytes = 0;
        Ok(())
    }
}
