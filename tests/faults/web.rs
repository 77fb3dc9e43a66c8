//! The HTTP port: its API with curl, its console in Chromium, and its metrics in Prometheus.

mod api;
mod console;
mod monitoring;
mod schema;

use std::process::Command;

const ENABLED: &str = "\n[web]\nenabled = true\n";

fn curl_command(args: &[&str]) -> Command {
    let mut command = Command::new("curl");
    command.args(["--silent", "--globoff", "--noproxy", "*", "--max-time", "60"]).args(args);
    command
}

/// The status code and the body.
fn curl(args: &[&str]) -> (u16, String) {
    let output = curl_command(args).args(["--write-out", "%{http_code}"]).output().unwrap();
    let mut body = String::from_utf8(output.stdout).unwrap();
    let code = body.split_off(body.len() - 3);
    (code.parse().unwrap(), body)
}
