//! nginx, HAProxy and Traefik in front of a cluster, with the settings that `docs/operations/proxies.md` prints.

use std::fs;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, ensure};

use crate::balancer::Balancer;
use crate::cluster::Cluster;
use crate::program::Program;
use crate::timeouts::HANG_LIMIT;
use crate::wait;

/// The rest of nginx's configuration. Without temporary files, a download goes at its client's pace.
const AROUND_NGINX: &str = "daemon off; master_process off; pid nginx.pid; error_log stderr crit; events {}
    http { access_log off; proxy_max_temp_file_size 0; client_body_temp_path tmp; proxy_temp_path tmp;
    fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp; MANUAL }";

/// Keeps Traefik from calling its makers.
const TRAEFIK_OFFLINE: &str = "global: {checkNewVersion: false, sendAnonymousUsage: false}\n";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Nginx,
    HaProxy,
    /// It checks the same port of each node, so the nodes must have different hosts.
    Traefik,
}

/// A running proxy. Dropping it ends the program.
pub struct ManualProxy {
    /// The URL below which it serves the HTTP port, without a slash at its end.
    pub http: String,
    /// `HOST:PORT` for gRPC.
    pub grpc: String,
    kind: Kind,
    dir: PathBuf,
    program: Option<Program>,
    /// Give each node's health check the same port.
    _forwarders: Vec<Balancer>,
}

/// The blocks of code in one language that the manual's page has.
///
/// # Errors
/// The page can't be read.
pub fn blocks_of_manual(language: &str) -> anyhow::Result<Vec<String>> {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/operations/proxies.md");
    let page = fs::read_to_string(page)?;
    let blocks = page.split("```").filter_map(|it| it.strip_prefix(language)?.strip_prefix('\n'));
    Ok(blocks.map(str::to_owned).collect())
}

impl ManualProxy {
    /// Starts a proxy on the spare ports of a cluster of three nodes.
    ///
    /// # Errors
    /// It is not installed, or refuses its settings.
    pub fn start(kind: Kind, cluster: &Cluster) -> anyhow::Result<Self> {
        let [http, grpc] = [0, 1].map(|at| format!("127.0.0.1:{}", cluster.nodes[at].spare_port()));
        let health_port = cluster.nodes[2].spare_port();
        let blocks = |language| -> anyhow::Result<Vec<String>> {
            let for_cluster = |mut text: String| {
                for (number, node) in (1..).zip(&cluster.nodes) {
                    text = text.replace(&format!("node-{number}:6383"), &node.http());
                    text = text.replace(&format!("node-{number}:6381"), &node.grpc());
                }
                text.replace("listen 80;", &format!("listen {http};"))
                    .replace("listen 6381 ", &format!("listen {grpc} "))
                    .replace(" :80\n", &format!(" {http}\n"))
                    .replace(" :6381", &format!(" {grpc}"))
                    .replace("port: 6383", &format!("port: {health_port}"))
            };
            Ok(blocks_of_manual(language)?.into_iter().map(for_cluster).collect())
        };
        let dir = cluster.dir().to_owned();
        let mut forwarders = Vec::new();
        match kind {
            Kind::Nginx => fs::write(
                dir.join("nginx.conf"),
                AROUND_NGINX.replace("MANUAL", &blocks("nginx")?.concat()),
            )?,
            Kind::HaProxy => fs::write(dir.join("haproxy.cfg"), blocks("haproxy")?.concat())?,
            Kind::Traefik => {
                let blocks = blocks("yaml")?;
                fs::write(dir.join("traefik.yml"), [TRAEFIK_OFFLINE, &blocks[0]].concat())?;
                fs::write(dir.join("weir.yml"), &blocks[1])?;
                for node in cluster.nodes.iter().map(|it| it.http()) {
                    let (host, _) = node.rsplit_once(':').context("an address has a port")?;
                    let address = format!("{host}:{health_port}");
                    forwarders.push(Balancer::start_at(&address, vec![node])?);
                }
            }
        }
        let http = format!("http://{http}{}", if kind == Kind::Nginx { "/weir" } else { "" });
        let mut proxy = Self { http, grpc, kind, dir, program: None, _forwarders: forwarders };
        proxy.restart()?;
        Ok(proxy)
    }

    /// Kills the program if it runs, starts it, and waits until it listens.
    ///
    /// # Errors
    /// It ends instead.
    pub fn restart(&mut self) -> anyhow::Result<()> {
        self.program = None;
        let (name, arguments) = match self.kind {
            Kind::Nginx => ("/usr/sbin/nginx", "-p . -c nginx.conf -e stderr"),
            Kind::HaProxy => ("/usr/sbin/haproxy", "-db -f haproxy.cfg"),
            Kind::Traefik => ("traefik", "--configFile=traefik.yml"),
        };
        let mut command = Command::new(name);
        command.args(arguments.split(' ')).current_dir(&self.dir);
        let program = self.program.insert(Program::start(command, self.dir.join("proxy.log")));
        let is_listening_or_ended = || {
            TcpStream::connect(&self.grpc).is_ok() || !matches!(program.child.try_wait(), Ok(None))
        };
        wait::until_true(name, HANG_LIMIT, is_listening_or_ended)?;
        ensure!(program.child.try_wait()?.is_none(), "{}", program.output());
        Ok(())
    }
}
