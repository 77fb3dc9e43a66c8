//! The program's log: lines on stderr, as text or JSON. Only the level debug has lines per request.

use std::fs::File;
use std::path::Path;

use node_config::{Level, Log};
use port_common::access::audit;
use tracing::subscriber::set_global_default;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::{Layer, fmt};

use crate::failure::{MachineError, ServerFailure};

/// The library whose lines appear at level debug only.
const LIBRARY: &str = "openraft";

/// Weir's crates. Only they log at level debug, because libraries log every HTTP/2 frame there.
const OWN: [&str; 12] = [
    "grpc_port",
    "journal",
    "replica",
    "replication",
    "resp_port",
    "server",
    "port_common",
    "shards",
    "store",
    "transport",
    "web_port",
    "weir",
];

/// Starts logging. Later calls have no effect.
///
/// # Errors
/// The file of the audit log cannot be opened.
pub fn start(log: &Log) -> Result<(), ServerFailure> {
    let audit_file = log.audit_file.as_deref().map(open).transpose()?.map(|file| {
        fmt::layer()
            .json()
            .flatten_event(true)
            .with_writer(file)
            .with_filter(Targets::new().with_target(audit::TARGET, LevelFilter::INFO))
    });
    let registry = tracing_subscriber::registry().with(audit_file);
    let level = match log.level {
        Level::Error => LevelFilter::ERROR,
        Level::Warn => LevelFilter::WARN,
        Level::Info => LevelFilter::INFO,
        Level::Debug => LevelFilter::DEBUG,
    };
    // openraft logs every election and every stop. Weir logs those that matter.
    let library = if level == LevelFilter::DEBUG { LevelFilter::INFO } else { LevelFilter::OFF };
    let targets = Targets::new()
        .with_default(level.min(LevelFilter::INFO))
        .with_targets(OWN.map(|name| (name, level)))
        .with_target(LIBRARY, library)
        .with_target(audit::TARGET, LevelFilter::INFO);
    let lines = fmt::layer().with_writer(std::io::stderr);
    let started = if log.json {
        let lines = lines.json().with_filter(targets);
        set_global_default(registry.with(lines))
    } else {
        let colors = std::io::IsTerminal::is_terminal(&std::io::stderr());
        let lines = lines.with_target(false).with_ansi(colors).with_filter(targets);
        set_global_default(registry.with(lines))
    };
    drop(started);
    store::install_logger();
    Ok(())
}

fn open(path: &Path) -> Result<File, ServerFailure> {
    File::options()
        .append(true)
        .create(true)
        .open(path)
        .map_err(|source| MachineError::AuditFile { path: path.to_owned(), source }.into())
}
