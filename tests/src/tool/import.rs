//! `trials import`: copies the streams of a live Redis into Weir.

use std::io::Write;
use std::path::PathBuf;

use anyhow::Context;
use tests::import::{self, Login};

/// Copy streams, groups and pending entries from Redis, and verify that both sides are equal
///
/// An interrupted import continues when it is run again. Writes to Redis during the copy are not followed: stop the
/// writers for the last run.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// The Redis to copy from
    #[arg(value_name = "HOST:PORT")]
    from: String,
    /// A RESP port of the cluster to copy to
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:6379")]
    to: String,
    /// Also copy the strings whose keys match this pattern, such as 'session:*'; repeatable
    #[arg(long, value_name = "PATTERN")]
    strings: Vec<String>,
    /// File with the password of the Redis
    #[arg(long, value_name = "FILE")]
    from_password_file: Option<PathBuf>,
    /// File with the password of the cluster
    #[arg(long, value_name = "FILE")]
    to_password_file: Option<PathBuf>,
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let source_password = password(arguments.from_password_file.as_ref())?;
    let target_password = password(arguments.to_password_file.as_ref())?;
    let source = Login { address: &arguments.from, password: source_password.as_deref() };
    let target = Login { address: &arguments.to, password: target_password.as_deref() };
    let mut progress = |line: &str| Ok(writeln!(std::io::stderr(), "{line}")?);
    let summary = import::run(source, target, &mut progress)?;
    writeln!(std::io::stdout(), "equal: {summary}")?;
    for pattern in &arguments.strings {
        let count = import::strings(source, target, pattern, &mut progress)?;
        writeln!(std::io::stdout(), "equal: {count} strings that match {pattern}")?;
    }
    Ok(())
}

fn password(file: Option<&PathBuf>) -> anyhow::Result<Option<String>> {
    let read = |file: &PathBuf| {
        let text = std::fs::read_to_string(file).with_context(|| file.display().to_string())?;
        Ok(text.trim_end_matches(['\r', '\n']).to_owned())
    };
    file.map(read).transpose()
}
