//! `Play`: the steps of one scenario, with one library.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use anyhow::{Context, bail, ensure};
use tests::client::Client;
use tests::cluster::weir_command;
use tests::machine::proxy::{Direction, Proxy, Rule};
use tests::timeouts::HANG_LIMIT;
use tests::wait;

use super::Failover;
use super::driver::{Driver, fits};
use super::names::Names;
use super::table::Scenario;

/// HTTP/2's frame GOAWAY with the code ENHANCE_YOUR_CALM, which says that any request may have been handled.
const CALM_DOWN: [u8; 17] = [0, 0, 8, 7, 0, 0, 0, 0, 0, 0x7f, 0xff, 0xff, 0xff, 0, 0, 0, 11];

/// The cluster that all plays share.
pub(super) struct Stage {
    /// The gRPC addresses, beginning with the leader's.
    pub(super) nodes: String,
    /// The RESP address of a node that never fails.
    pub(super) resp: String,
    pub(super) failover: Failover,
}

pub(super) struct Play<'a> {
    stage: &'a Stage,
    stream: String,
    driver: &'a mut Driver,
    names: Option<&'a Names>,
    redis: Client,
    /// The options with which the driver has yet to connect.
    connect: Option<String>,
    /// What lies between the client and the cluster, if the scenario has steps for it.
    network: Option<Proxy>,
    /// The proxies on further addresses of loopback, which share a port.
    addresses: BTreeMap<String, Proxy>,
    port: u16,
}

fn host_of(number: &str) -> String {
    format!("127.0.0.{number}")
}

/// Whether an event is one that every scenario must expect.
fn is_of_note(verb: &str) -> bool {
    !["warned", "logged", "returned", "following", "watched"].contains(&verb)
}

impl<'a> Play<'a> {
    pub(super) fn new(
        stage: &'a Stage,
        stream: String,
        driver: &'a mut Driver,
        names: Option<&'a Names>,
    ) -> Self {
        Self {
            stage,
            stream,
            driver,
            names,
            redis: Client::open(&stage.resp).unwrap(),
            connect: Some(String::new()),
            network: None,
            addresses: BTreeMap::new(),
            port: 0,
        }
    }

    pub(super) fn run(mut self, scenario: &Scenario) -> anyhow::Result<()> {
        if scenario.steps.iter().any(|step| step.starts_with("network")) {
            self.network = Some(Proxy::start("127.0.0.1", self.stage.nodes.clone())?);
        }
        for step in &scenario.steps {
            let step = step.replace("$DEAD", "{$S}:dead").replace("$S", &self.stream);
            let step = step.replace("$PORT", &self.port.to_string());
            self.perform(&step).with_context(|| format!("at `{step}`"))?;
        }
        if self.driver.has_worker() {
            self.driver.call("stop")?;
            self.driver.expect("work ended").context("at the stop of the worker")?;
        }
        self.driver.refuse(is_of_note)?;
        self.driver.end_play()
    }

    fn perform(&mut self, step: &str) -> anyhow::Result<()> {
        let stream = self.stream.clone();
        match step.split_once(' ').context("a step has several words")? {
            ("client", options) => self.connect = Some(options.to_owned()),
            ("call", line) => self.call(line)?,
            ("sees", "nothing") => self.driver.refuse(is_of_note)?,
            ("sees", "no warning") => self.driver.refuse(|verb| verb == "warned")?,
            ("sees", event) => self.driver.expect(event)?,
            ("redis", line) => self.ask(line)?,
            ("policy", options) => {
                self.ask(&format!("XGROUP CREATE {stream} g 0 MKSTREAM"))?;
                self.ask(&format!("XGROUP SETPOLICY {stream} g {options}"))?;
            }
            ("jobs", rest) => {
                let (ids, fields) = rest.split_once(" with ").unwrap_or((rest, ""));
                for id in ids.split(' ') {
                    self.ask(format!("XADD {stream} {id} n {id} {fields}").trim_end())?;
                }
            }
            ("until", rest) => {
                let (line, pattern) = rest.split_once(" gives ").context("`gives` is missing")?;
                self.until(line, pattern)?;
            }
            ("job", rest) => {
                let (id, state) = rest.split_once(" is ").context("`is` is missing")?;
                self.until(
                    &format!("XGROUP STATE {stream} g {id}"),
                    &format!("'state', '{state}"),
                )?;
            }
            ("leader", "fails") => {
                let Failover { ready_count, has_happened } = &self.stage.failover;
                ready_count.fetch_add(1, Ordering::SeqCst);
                wait::until_true("the failure", HANG_LIMIT, || {
                    has_happened.load(Ordering::SeqCst)
                })?;
            }
            ("network", change) => self.change_network(change)?,
            (verb, rest) => self.perform_with_names(verb, rest)?,
        }
        Ok(())
    }

    fn call(&mut self, line: &str) -> anyhow::Result<()> {
        if let Some(options) = self.connect.take() {
            let nodes = self.network.as_ref().map_or(self.stage.nodes.clone(), Proxy::address);
            let usual =
                format!("nodes={nodes} stream={} timeout={}", self.stream, HANG_LIMIT.as_millis());
            // Of two options with one name, the later counts.
            self.driver.call(format!("connect {usual} {options}").trim_end())?;
        }
        self.driver.call(line)
    }

    fn ask(&mut self, line: &str) -> anyhow::Result<()> {
        let reply = self.redis.text(line);
        ensure!(!reply.starts_with('-'), "{reply}");
        Ok(())
    }

    fn until(&mut self, line: &str, pattern: &str) -> anyhow::Result<()> {
        wait::until(pattern, HANG_LIMIT, || {
            let reply = self.redis.text(line);
            fits(&reply, &format!("*{pattern}*")).then_some(()).context(reply)
        })
    }

    fn change_network(&self, change: &str) -> anyhow::Result<()> {
        let network = self.network.as_ref().unwrap();
        match change {
            "shuts" => network.set(Rule { shut: true, ..Rule::default() }),
            "holds replies" => {
                network.set(Rule { hold: Some(Direction::FromNode), ..Rule::default() })
            }
            "heals" => network.set(Rule::default()),
            "ends with ENHANCE_YOUR_CALM" => network.cut_with(&CALM_DOWN),
            _ => bail!("the network can't do that"),
        }
        Ok(())
    }

    fn perform_with_names(&mut self, verb: &str, rest: &str) -> anyhow::Result<()> {
        let names = self.names.context("there is no such step without names")?;
        let words = Vec::from_iter(rest.split(' '));
        match (verb, &words[..]) {
            ("name", [name, "is", numbers @ ..]) => {
                names.set(name, numbers.iter().copied().map(host_of))
            }
            ("address", [numbers @ .., "opens"]) => {
                numbers.iter().try_for_each(|number| self.open(number, &self.stage.nodes))?;
            }
            ("address", [number, "closes"]) => drop(self.addresses.remove(*number)),
            ("address", [number, "leads", ..]) => self.open(number, &names.cut_off_node)?,
            ("command", _) => {
                let output = names.known_to(weir_command()?.args(words)).output()?;
                ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
            }
            _ => bail!("there is no such step"),
        }
        Ok(())
    }

    fn open(&mut self, number: &str, target: &str) -> anyhow::Result<()> {
        let proxy = Proxy::start_at(&host_of(number), self.port, target.to_owned())?;
        self.port = proxy.address().rsplit(':').next().unwrap().parse()?;
        self.addresses.insert(number.to_owned(), proxy);
        Ok(())
    }
}
