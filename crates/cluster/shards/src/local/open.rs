//! Opens the journal, the store and the archive of a node. It starts no thread.

use std::sync::Arc;

use archive::Archive;
use base::ShardId;
use journal::guard::DamagedPart;
use journal::{Committer, Journal, Witness, guard};
use replica::bundles::Bundled;
use replica::parts::is_archivable;
use replica::repair;
use store::Store;

use crate::common::{CommonParts, saturating_usize};
use crate::fatal::FatalCause;

/// The divisor of the memory limit for the cache of recent log entries.
const LOG_PART: u64 = 8;

pub(super) fn open_journal(
    parts: &CommonParts,
    witness: &Witness,
) -> Result<(Journal, Committer), FatalCause> {
    let CommonParts { options, environment, gauge, .. } = parts;
    let journal_options = journal::Options {
        segment_bytes: options.segment_bytes,
        kept_bytes: options.kept_bytes,
        cache_bytes: saturating_usize(options.memory_bytes / LOG_PART),
        salt: environment.entropy.next_u64(),
        ..journal::Options::default()
    };
    let dir = options.data_dir.join(guard::JOURNAL_DIR);
    let (journal, mut committer) =
        journal::open(environment.disk.clone(), &dir, journal_options, witness)?;
    committer.keep_witness(&options.data_dir, environment.clock.clone())?;
    gauge.reserve_ballast(&mut committer)?;
    Ok((journal, committer))
}

/// Opens the store. An unreadable store is set aside: its intact shards are copied to a new one,
/// and peers refill the others. A store whose damage was recorded while it ran is set aside too,
/// because opening it doesn't check every page. The damage notes are then deleted: they describe
/// the old store.
pub(super) fn open_store(
    parts: &CommonParts,
    journal: &Journal,
    notes: &mut Vec<DamagedPart>,
) -> Result<Arc<Bundled>, FatalCause> {
    let CommonParts { options, environment, data_dir, .. } = parts;
    let stores = &*environment.stores;
    let dir = options.data_dir.join(guard::STORE_DIR);
    let opened = if notes.iter().any(repair::is_whole_store) {
        Err(store::Error::Unreadable("damage was recorded while it ran".to_owned()))
    } else {
        stores.open(&dir)
    };
    let store = match opened {
        Ok(store) => store,
        Err(store::Error::Unreadable(why)) => {
            let aside = stores.set_aside(&dir).map_err(store::Error::from)?;
            let name = aside.as_ref().map(|aside| tracing::field::display(aside.display()));
            tracing::warn!(%why, aside = name, "the store is damaged and set aside");
            data_dir.forget_damage()?;
            notes.clear();
            let store = stores.open(&dir)?;
            if let Some(aside) = aside {
                log_kept(&store::copy_undamaged(stores, &aside, &*store, journal.shards())?);
            }
            store
        }
        Err(error) => return Err(error.into()),
    };
    Ok(Arc::new(Bundled::new(store, parts.router.format.clone())))
}

pub(super) fn open_archive(
    parts: &CommonParts,
    store: Arc<dyn Store>,
) -> Result<Archive, store::Error> {
    let CommonParts { options, environment, .. } = parts;
    Archive::open(archive::Setup {
        store,
        disk: environment.disk.clone(),
        dir: options.data_dir.join(guard::ARCHIVE_DIR),
        clock: environment.clock.clone(),
        entropy: environment.entropy.clone(),
        is_in_series: is_archivable,
        options: options.archive.clone(),
    })
}

fn log_kept(shards: &[ShardId]) {
    if !shards.is_empty() {
        let names: Vec<_> = shards.iter().map(ToString::to_string).collect();
        tracing::info!(shards = names.join(","), "kept the intact shards of the damaged store");
    }
}
