//! Builds the parts of a node that exist before any group runs.

use std::sync::Arc;

use base::{ClusterId, NodeId};
use journal::Witness;
use journal::guard::Identity;
use replica::machine::data::StateMemory;
use replication::peers::clock::LeaderClock;
use replication::peers::memory::MemoryGauge;
use replication::peers::router::{Me, Router};
use replication::requests::gateway::handle::Budget;
use replication::requests::routing::Routing;
use shard_api::{Bus, ClientMemory, NodeError};
use topology::ShardMap;

use crate::disk::data_dir::DataDir;
use crate::disk::gauge::DiskGauge;
use crate::disk::volume;
use crate::environment::{Environment, ShardThreads};
use crate::fatal::{FatalCause, FatalSignal};
use crate::options::Options;
use crate::transfer_record::TransferRecord;

/// Divisor of the memory limit: pending commands may use a quarter of it.
const PENDING_PART: u64 = 4;

/// The parts of a node that exist before any Raft group runs. The constructors of the other parts
/// receive this struct and take what they need from it.
pub(crate) struct CommonParts {
    pub(crate) me: NodeId,
    pub(crate) options: Arc<Options>,
    pub(crate) environment: Environment,
    pub(crate) threads: ShardThreads,
    pub(crate) fatal: Arc<FatalSignal>,
    pub(crate) data_dir: Arc<DataDir>,
    pub(crate) gauge: Arc<DiskGauge>,
    pub(crate) memory: Arc<MemoryGauge>,
    pub(crate) client_memory: ClientMemory,
    pub(crate) router: Arc<Router>,
    pub(crate) clock: Arc<LeaderClock>,
    pub(crate) transfers: Arc<TransferRecord>,
    pub(crate) bus: Arc<Bus>,
    /// The map that `cluster.toml` describes. It is used only while the cluster forms.
    pub(crate) first_map: ShardMap,
    pub(crate) routing: Arc<Routing>,
    pub(crate) budget: Arc<Budget>,
}

impl CommonParts {
    /// Locks and opens the data directory, and builds the common parts. Also returns the contents of the
    /// directory's witness file.
    pub(crate) fn open(
        options: Options,
        environment: Environment,
    ) -> Result<(Self, Witness), FatalCause> {
        let options = Arc::new(volume::fit(options, &*environment.disk));
        let Some(first_map) = ShardMap::new(options.shards) else {
            let why = format!("invalid number of shards: {}", options.shards);
            return Err(FatalCause::unlocated(NodeError::Config(why)));
        };
        let (data_dir, witness) = DataDir::open(&options, &environment)?;
        let router = new_router(&options, &environment, data_dir.identity());
        router.fence.set_lineage(data_dir.lineage()?);
        let state_memory =
            StateMemory::new(saturating_usize(options.evictable_bytes), options.state_bytes);
        let parts = Self {
            me: options.node,
            threads: ShardThreads::new(environment.threads.clone()),
            fatal: Arc::new(FatalSignal::new(options.data_dir.clone())),
            data_dir: Arc::new(data_dir),
            gauge: Arc::new(DiskGauge::new(
                options.clone(),
                environment.disk.clone(),
                router.clone(),
            )),
            memory: Arc::new(MemoryGauge::new(options.node, router.clone(), state_memory)),
            client_memory: ClientMemory::new(options.memory_bytes),
            clock: LeaderClock::new(environment.clock.clone(), router.clone()),
            transfers: Arc::new(TransferRecord::new(router.clone())),
            bus: Bus::new(router.clone()),
            routing: Arc::new(Routing::new(first_map.clone())),
            budget: Budget::new(pending_bytes_max(&options)),
            first_map,
            router,
            options,
            environment,
        };
        Ok((parts, witness))
    }
}

fn new_router(
    options: &Options,
    environment: &Environment,
    identity: Option<Identity>,
) -> Arc<Router> {
    let me = Me {
        cluster: identity.map_or(ClusterId(0), |identity| identity.cluster),
        node: options.node,
        incarnation: identity.map(|identity| identity.incarnation).unwrap_or_default(),
        cluster_checksum: options.cluster_checksum,
    };
    let router = Router::new(environment.link.clone(), environment.clock.clone(), me);
    router.related_checksums.get_or_init(|| options.related_checksums.clone());
    router.disk_free_min.get_or_init(|| options.disk_free_min);
    router
}

/// Maximum size in bytes of all pending commands on a node.
pub(crate) fn pending_bytes_max(options: &Options) -> usize {
    saturating_usize(options.memory_bytes / PENDING_PART)
}

/// A configured size as a size in memory.
pub(crate) fn saturating_usize(bytes: u64) -> usize {
    usize::try_from(bytes).unwrap_or(usize::MAX)
}
