//! The HTTP port: its API with curl, its console in Chromium, and its metrics in Prometheus.

mod api;
mod console;
mod described;
mod events;
mod forms;
mod logins;
mod monitoring;
mod pages;
mod port;
mod previews;
mod proxy;
mod schema;
mod tokens;
mod upgrade;
mod workers;

use std::io::{BufRead, BufReader, Lines};
use std::process::{Child, ChildStdout, Command, Stdio};

use tests::cluster::{Cluster, Options};

use described::Api;

const ENABLED: &str = "\n[web]\nenabled = true\n";

/// A node with the API turned on, and further lines in its configuration.
fn one_node(lines: &str) -> (Cluster, Api) {
    let cluster = Cluster::start(&Options::one_node().with([ENABLED, lines].concat())).unwrap();
    let api = Api::at(cluster.nodes[0].http());
    (cluster, api)
}

/// A program that is killed when this is dropped.
struct Running {
    child: Child,
    output: Lines<BufReader<ChildStdout>>,
}

impl Running {
    fn start(command: &mut Command) -> Self {
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let output = BufReader::new(child.stdout.take().unwrap()).lines();
        Self { child, output }
    }

    /// The next line that it prints; `None` at its end.
    fn line(&mut self) -> Option<String> {
        self.output.next().map(Result::unwrap)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        drop(self.child.kill());
        drop(self.child.wait());
    }
}

fn curl_command(args: &[&str]) -> Command {
    let mut command = Command::new("curl");
    command.args(["--silent", "--globoff", "--noproxy", "*", "--max-time", "300"]).args(args);
    command
}

/// The status code and the body.
fn curl(args: &[&str]) -> (u16, String) {
    let output = curl_command(args).args(["--write-out", "%{http_code}"]).output().unwrap();
    let mut body = String::from_utf8(output.stdout).unwrap();
    let code = body.split_off(body.len() - 3);
    (code.parse().unwrap(), body)
}
