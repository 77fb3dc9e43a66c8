//! The program's log: lines on stderr, as text or JSON. Only the level debug has lines per request.

mod queue;

use std::fs::File;
use std::os::fd::AsFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use node_config::{Level, Log};
use port_common::access::audit;
use tracing::subscriber::set_global_default;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::fmt::writer::BoxMakeWriter;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::{Layer, fmt};

use crate::failure::{MachineError, ServerFailure};
use queue::LineQueue;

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

/// How long a process that ends waits for its last lines to be read.
const DRAIN_MAX: Duration = Duration::from_secs(2);

/// The lines on their way to standard error. `None` if they are written directly.
static QUEUE: OnceLock<Option<Arc<LineQueue>>> = OnceLock::new();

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
    let lines = fmt::layer().with_writer(writer());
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

/// Waits until the lines so far are written, before the process ends. Returns `false` if nobody reads them.
pub fn drain() -> bool {
    QUEUE.get().into_iter().flatten().all(|queue| queue.drain(DRAIN_MAX))
}

/// The writer for standard error. A regular file never waits for a reader, so it gets each line at once, and
/// has the line even if the process is then killed. Any other output goes through `QUEUE`.
fn writer() -> BoxMakeWriter {
    let stderr = std::io::stderr().as_fd().try_clone_to_owned().map(File::from);
    let with_reader = stderr.ok().filter(|it| it.metadata().is_ok_and(|it| !it.is_file()));
    match QUEUE.get_or_init(|| LineQueue::start(with_reader?).ok()) {
        Some(queue) => BoxMakeWriter::new(queue.clone()),
        None => BoxMakeWriter::new(std::io::stderr),
    }
}

fn open(path: &Path) -> Result<File, ServerFailure> {
    File::options()
        .append(true)
        .create(true)
        .mode(0o640)
        .open(path)
        .map_err(|source| MachineError::AuditFile { path: path.to_owned(), source }.into())
}
