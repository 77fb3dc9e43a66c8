//! `weir version`: prints what `weir --version` does.

use clap::CommandFactory;

use crate::cli::Cli;
use crate::out;

pub(super) fn print() {
    out::print(Cli::command().render_version().trim_end());
}
