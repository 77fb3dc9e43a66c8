//! `Driver`: the program that makes the calls of one library, and the events that it has printed.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};

use anyhow::{Context, ensure};
use tests::timeouts::HANG_LIMIT;
use tests::wait;

use super::names::Names;
use crate::installed;
use crate::libraries::source;

pub(super) struct Driver {
    child: Child,
    lines: Receiver<String>,
    /// The events of this play that no step has expected yet.
    unexpected: Vec<String>,
    transcript: Vec<String>,
}

/// Whether a text fits a pattern, in which `*` stands for any text.
pub(super) fn fits(text: &str, pattern: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else { return text == pattern };
    let Some(text) = text.strip_prefix(start) else { return false };
    (0..=text.len()).filter_map(|at| text.get(at..)).any(|text| fits(text, rest))
}

/// A delivery count of `?` fits any: in Rust, the handler of a batch gets none.
fn is_event(event: &str, pattern: &str) -> bool {
    fits(event, pattern) || (event.contains("@?") && fits(pattern, &event.replace('?', "*")))
}

impl Driver {
    pub(super) fn start(library: &str, names: Option<&Names>) -> Self {
        let (mut command, file) = match library {
            "rust" => (Command::new(env!("CARGO_BIN_EXE_scenario-driver")), None),
            "node" => (installed::node(), Some("driver.cjs")),
            _ => (installed::python(), Some("driver.py")),
        };
        command.args(file.map(source)).arg(library);
        if let Some(names) = names {
            command = names.known_to(&command);
        }
        let (output, writer) = std::io::pipe().unwrap();
        command.stdin(Stdio::piped()).stderr(writer.try_clone().unwrap()).stdout(writer);
        let child = command.spawn().unwrap();
        let (sender, lines) = channel();
        std::thread::spawn(move || {
            BufReader::new(output).lines().map_while(Result::ok).try_for_each(|it| sender.send(it))
        });
        Self { child, lines, unexpected: Vec::new(), transcript: Vec::new() }
    }

    pub(super) fn call(&mut self, line: &str) -> anyhow::Result<()> {
        self.transcript.push(format!("> {line}"));
        // A handler of the play before may have returned after its client was closed.
        self.unexpected.retain(|it| !it.starts_with("returned"));
        Ok(writeln!(self.child.stdin.as_ref().unwrap(), "{line}")?)
    }

    fn note(&mut self, line: String) {
        // Rust's library prints its warnings itself, and grpcio prints those of its own.
        let line = match line.split_once(' ') {
            Some(("weir:", warning)) => format!("warned {warning}"),
            _ if line.contains(".cc:") => format!("logged {line}"),
            _ => line,
        };
        self.transcript.push(format!("< {line}"));
        self.unexpected.push(line);
    }

    /// Waits for an event.
    pub(super) fn expect(&mut self, pattern: &str) -> anyhow::Result<()> {
        let deadline = wait::now() + HANG_LIMIT;
        loop {
            if let Some(at) = self.unexpected.iter().position(|it| is_event(it, pattern)) {
                self.unexpected.remove(at);
                return Ok(());
            }
            let has_failed = self.unexpected.iter().any(|it| fits(it, "work failed *"));
            ensure!(!has_failed, "the worker has ended");
            let line = self.lines.recv_timeout(deadline.saturating_sub(wait::now()));
            self.note(line.context("that has not happened")?);
        }
    }

    /// Fails if an event has come that no step has expected, and for which `counts` holds.
    pub(super) fn refuse(&mut self, counts: impl Fn(&str) -> bool) -> anyhow::Result<()> {
        while let Ok(line) = self.lines.try_recv() {
            self.note(line);
        }
        let found = self.unexpected.iter().find(|it| counts(it.split(' ').next().unwrap()));
        ensure!(found.is_none(), "{found:?} is unexpected");
        Ok(())
    }

    /// Whether a worker was started in this play, and has not ended.
    pub(super) fn has_worker(&self) -> bool {
        let has = |starts: [&str; 2]| {
            starts.iter().any(|start| self.transcript.iter().any(|it| it.starts_with(start)))
        };
        has(["> work", "> batches"]) && !has(["< work ended", "< work failed"])
    }

    pub(super) fn transcript(&self) -> String {
        self.transcript.join("\n")
    }

    /// Closes the client, and forgets its events.
    pub(super) fn end_play(&mut self) -> anyhow::Result<()> {
        self.call("close")?;
        self.expect("closed")?;
        self.unexpected.clear();
        self.transcript.clear();
        Ok(())
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        drop(self.child.kill());
        drop(self.child.wait());
    }
}
