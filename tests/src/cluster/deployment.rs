//! A cluster as an operator sets it up: with the files of `weir config init`, a password and
//! perhaps TLS, and driven by the command line.

use std::path::PathBuf;
use std::process::{Command, Output};

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tempfile::TempDir;

use super::binary::weir_command;
use super::environment::Environment;
use super::node::Node;
use super::ports::Ports;
use super::{edit, with_small_ballast};
use crate::client::Client;
use crate::timeouts::HANG_LIMIT;
use crate::wait;

/// The most nodes that a deployment gets, removed ones included.
const NODES_MAX: u64 = 6;

/// How a client authenticates and encrypts.
#[derive(Clone, Debug, Default)]
pub struct Login {
    pub user: Option<String>,
    pub password: Option<String>,
    pub authority: Option<Vec<u8>>,
}

impl Login {
    /// A gRPC client. Needs a runtime.
    pub fn grpc(&self, addresses: &[String]) -> weir_client::Client {
        let mut builder = crate::grpc::builder(addresses);
        if let Some(user) = &self.user {
            builder = builder.user(user);
        }
        if let Some(password) = &self.password {
            builder = builder.password(password);
        }
        if let Some(authority) = &self.authority {
            builder = builder.tls(authority);
        }
        builder.build().expect("the addresses are valid")
    }

    /// An authenticated RESP connection.
    pub async fn resp(&self, address: &str) -> std::io::Result<resp_load::Connection> {
        let Self { user, password, authority } = self.clone();
        let tls = authority
            .map(|it| tls::Connector::new(&it, None))
            .transpose()
            .map_err(std::io::Error::other)?;
        resp_load::Load {
            addresses: vec![address.to_owned()],
            user,
            password,
            tls,
            ..Default::default()
        }
        .open(0)
        .await
    }
}

/// The nodes, and the directory in which the operator works.
pub struct Deployment {
    pub nodes: Vec<Node>,
    /// Whether commands and [`Deployment::login`] use TLS.
    pub uses_tls: bool,
    dir: TempDir,
    ports: Ports,
}

impl Deployment {
    /// A directory without files and nodes.
    pub fn empty() -> Result<Self> {
        let dir = tempfile::Builder::new().prefix("weir-test-").tempdir()?;
        Ok(Self { nodes: Vec::new(), uses_tls: false, dir, ports: Ports::take(NODES_MAX)? })
    }

    /// Runs `weir config init` with these options, and starts the nodes.
    pub fn start(nodes: u64, options: &str) -> Result<Self> {
        let mut deployment = Self { uses_tls: options.contains("--tls"), ..Self::empty()? };
        deployment.start_nodes(nodes, &format!("init {options}"))?;
        deployment.wait_ready().map(|()| deployment)
    }

    /// Writes the files of more nodes with `weir config COMMAND`, and starts them.
    pub fn start_nodes(&mut self, count: u64, command: &str) -> Result<()> {
        let ids = (1..=count).map(|at| self.nodes.len() as u64 + at).collect::<Vec<_>>();
        let hosts: Vec<_> =
            ids.iter().map(|id| format!("127.0.0.1:{}", self.ports.first_of(*id))).collect();
        self.run(&format!("config {command} --dir . --hosts {}", hosts.join(",")))?;
        for id in ids {
            let file = self.path(&format!("node-{id}/node.toml"));
            self.start_node(file, self.ports.first_of(id), Environment::default())?;
        }
        Ok(())
    }

    /// Starts the node with the next id from a file that exists. `port` is its first.
    pub fn start_node(&mut self, file: PathBuf, port: u16, environment: Environment) -> Result<()> {
        let mut node = Node::new(self.nodes.len() as u64 + 1, file, port, environment);
        edit(&node.file, with_small_ballast)?;
        node.start()?;
        self.nodes.push(node);
        Ok(())
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// The login of `default`.
    pub fn login(&self) -> Login {
        let read = |name| std::fs::read_to_string(self.path(name)).expect("it was written");
        Login {
            user: None,
            password: Some(read("password").trim().to_owned()),
            authority: self.uses_tls.then(|| read("ca.pem").into()),
        }
    }

    /// A connection of `default` to a RESP port, without TLS.
    pub fn client(&self, address: &str) -> Result<Client> {
        let mut client = Client::open(address)?;
        client.call(&["AUTH", &self.login().password.unwrap_or_default()])?;
        Ok(client)
    }

    /// Runs `weir user add`.
    pub fn add_user(&self, name: &str, rights: &str) -> Result<Login> {
        let password = self.run(&format!("user add {name} {rights}"))?.trim().to_owned();
        Ok(Login { user: Some(name.to_owned()), password: Some(password), ..self.login() })
    }

    /// A `weir` command with the variables that `weir config init` prints.
    pub fn command(&self, line: &str) -> Result<Command> {
        let mut command = weir_command()?;
        command.current_dir(self.dir.path()).args(line.split_whitespace());
        command.env("WEIR_NODE", self.nodes.iter().map(Node::grpc).collect::<Vec<_>>().join(","));
        command
            .env("WEIR_PASSWORD_FILE", "password")
            .envs(self.uses_tls.then_some(("WEIR_TLS_CA", "ca.pem")));
        Ok(command)
    }

    /// What a successful command prints.
    pub fn run(&self, line: &str) -> Result<String> {
        let Output { status, stdout, stderr } = self.command(line)?.output()?;
        ensure!(status.success(), "weir {line}: {}", String::from_utf8_lossy(&stderr));
        Ok(String::from_utf8(stdout)?)
    }

    /// Checks that a command fails, with these words.
    #[track_caller]
    pub fn assert_refused(&self, line: &str, words: &str) {
        let error = self.run(line).expect_err(line).to_string();
        assert!(error.contains(words), "{error}");
    }

    /// Waits until `weir status --json` meets a condition, and returns it.
    pub fn wait_status(&self, what: &str, holds: impl Fn(&Value) -> bool) -> Result<Value> {
        wait::until(what, HANG_LIMIT, || {
            let text = self.run("status --json").unwrap_or_else(|error| error.to_string());
            let logs = || self.nodes.iter().map(Node::log_end).collect::<Vec<_>>().join("\n");
            serde_json::from_str(&text)
                .ok()
                .filter(&holds)
                .with_context(|| format!("{text}\n{}", logs()))
        })
    }

    pub fn wait_ready(&self) -> Result<()> {
        self.wait_status("all nodes to be ready", |status| status["ready"] == true).map(drop)
    }

    /// Waits until a node has logged a text.
    pub fn wait_logged(&self, index: usize, text: &str) -> Result<()> {
        self.nodes[index].wait_logged(text)
    }

    /// Adds lines to the end of a node's file, which is in `[security]`, and restarts the node.
    pub fn restart_with(&mut self, index: usize, lines: &str) -> Result<()> {
        let node = &mut self.nodes[index];
        std::fs::write(&node.file, std::fs::read_to_string(&node.file)? + lines + "\n")?;
        node.stop()?;
        node.start()?;
        self.wait_ready()
    }
}
