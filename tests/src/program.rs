//! A client program that runs beside a test, with its output in a file.

use std::fs::File;
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use anyhow::Context;

use crate::wait;

/// A running program. Dropping it ends the program.
pub struct Program {
    pub child: Child,
    output: PathBuf,
}

impl Program {
    /// Starts a program, which writes its output and its errors to the file `output`.
    ///
    /// # Panics
    /// It cannot be started.
    pub fn start(mut command: Command, output: PathBuf) -> Self {
        let file = File::create(&output).expect("the test's directory is writable");
        let errors = file.try_clone().expect("a descriptor is free");
        command.stdin(Stdio::null()).stderr(errors).stdout(file);
        let child = command.spawn().unwrap_or_else(|error| panic!("{command:?}: {error}"));
        Self { child, output }
    }

    /// Waits for its end.
    ///
    /// # Errors
    /// It still runs after `limit`. The error includes its output.
    pub fn wait_for_exit(&mut self, limit: Duration) -> anyhow::Result<ExitStatus> {
        wait::until_exit("the program", limit, &mut self.child).with_context(|| self.output())
    }

    /// What it has written so far.
    pub fn output(&self) -> String {
        std::fs::read_to_string(&self.output).unwrap_or_else(|error| error.to_string())
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        drop(self.child.kill());
        drop(self.child.wait());
    }
}
