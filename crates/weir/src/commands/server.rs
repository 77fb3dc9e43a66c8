//! `weir server`: runs a node with the machine's clock, randomness and disk.

use std::path::Path;
use std::sync::Arc;

use node_config::Config;
use server::node::{self, World};

use crate::allocator;
use crate::cli::Server;
use crate::command_error::CommandError;
use crate::runtime::end_with;

pub(crate) fn run(args: &Server) -> Result<(), CommandError> {
    if let Some(parent) = args.parent {
        end_with(parent)?;
    }
    let config = load(&args.config)?;
    server::logging::start(&config.node.log)?;
    // The kernel clears a huge page when it is first touched, and the node's thread waits for that
    // with every request under way. A kernel that refuses only makes the node slower.
    let _ = rustix::thread::disable_transparent_huge_pages(true);
    allocator::return_freed_memory_near(config.node.limits.process_memory)
        .map_err(|error| CommandError::machine(format!("cannot start a thread: {error}")))?;
    store::call_after_each_write(allocator::release_empty_pages);
    let world = World {
        clock: Arc::new(base::SystemClock),
        entropy: Arc::new(base::OsEntropy),
        disk: Arc::new(base::RealDisk),
    };
    let ended = node::run(&config, &world).map_err(CommandError::from);
    let is_log_read = server::logging::drain();
    match ended {
        // Printing the error would block for ever.
        Err(error) if !is_log_read => std::process::exit(error.exit_code().into()),
        ended => ended,
    }
}

/// Reads a node's files, with the overrides in this process's environment.
pub(super) fn load(path: &Path) -> Result<Config, CommandError> {
    let environment: Vec<(String, String)> = std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
        .collect();
    Config::load(path, &environment).map_err(|error| CommandError::request(error.to_string()))
}
