//! A model of one client that pipelines commands through its node's gateways while shards are cut.
//!
//! * A request is one command of a run. Delivering requests one by one covers runs of any length.
//! * A request stays in the network once it is sent, and may be applied at any time, repeatedly or
//!   never. That covers lost, duplicated and late runs, and the uncommitted log entries of a
//!   deposed leader. A change of leaders therefore only makes the gateway send its commands again.
//! * A reply arrives at once or is lost. A late reply equals the kept reply to a duplicate.
//! * A client reads the map and queues its command in one step.
//!
//! Reads, commands that are answered without a log entry, and restarts of the node are left out.

use std::collections::BTreeSet;

use stateright::{Model, Property};

mod gateway;
mod properties;
mod setup;
mod shard;
mod tests;

use gateway::{Gateway, Outcome};
use setup::{Defect, KEYS, Keys, Part, Setup, each};
use shard::{Request, Shard};

/// A command that the client has issued.
#[derive(Clone, Debug, Hash, PartialEq)]
struct Command {
    keys: Keys,
    /// The outcome for each key. Outcomes can differ if the command was cut into parts.
    outcomes: [Option<Outcome>; KEYS],
}

#[derive(Clone, Debug, Hash, PartialEq)]
struct State {
    commands: Vec<Command>,
    /// The map that the node has published to its clients: the shard of each key.
    routes: [usize; KEYS],
    /// The node's gateway for each shard.
    gateways: Vec<Gateway>,
    shards: Vec<Shard>,
    network: BTreeSet<Request>,
    /// How many splits have been cut. Also the version of the newest map.
    cuts: usize,
    expiries: u8,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Action {
    Issue(Keys),
    /// The gateway sends its next command. A node that does not lead refuses it for certain.
    Send {
        shard: usize,
        reaches_leader: bool,
    },
    ChangeLeader {
        shard: usize,
    },
    Apply {
        request: Request,
        is_reply_lost: bool,
    },
    Cut,
    LearnMap {
        shard: usize,
        version: usize,
    },
    HandOver {
        shard: usize,
    },
    Expire {
        shard: usize,
        at: usize,
    },
}

impl State {
    /// Queues a command at the gateways of its keys, as one part for each shard.
    fn route(&mut self, part: Part, routes: [usize; KEYS]) {
        for (shard, gateway) in self.gateways.iter_mut().enumerate() {
            let keys = each(part.keys).filter(|&key| routes[key] == shard);
            let keys = keys.fold(0, |keys, key| keys | 1 << key);
            if keys != 0 {
                gateway.accept(Part { keys, ..part });
            }
        }
    }

    fn answer(&mut self, answer: Option<(Part, Outcome)>) {
        let Some((part, outcome)) = answer else { return };
        for key in each(part.keys) {
            self.commands[part.command].outcomes[key] = Some(outcome);
        }
    }

    fn change_leader(&mut self, setup: &Setup, shard: usize) {
        let gateway = &mut self.gateways[shard];
        let mut splits = gateway.splits;
        if setup.has(Defect::RetryWithNewSplits) {
            splits = gateway.new_map.map_or(splits, |version| setup.splits_of(shard, version));
        }
        let unanswered = gateway.send_again();
        self.network.extend(unanswered.map(|(number, part)| Request {
            shard,
            number,
            splits,
            part,
        }));
    }

    fn apply(&mut self, setup: &Setup, request: Request, is_reply_lost: bool) -> Option<()> {
        let shard = request.shard;
        let reply = self.shards[shard].apply(setup, request)?;
        if !is_reply_lost {
            let answer = self.gateways[shard].receive(setup, request.number, reply);
            self.answer(answer);
            // The session forgets replies as early as any run could permit. Requests with those
            // numbers are refused from then on, so removing them only merges equivalent states.
            let lowest = self.gateways[shard].lowest_unanswered();
            self.shards[shard].forget_below(lowest);
            self.network.retain(|request| request.shard != shard || request.number >= lowest);
        }
        Some(())
    }

    /// Publishes the routes of a map for the keys that the node sends to this shard.
    fn publish(&mut self, setup: &Setup, shard: usize, version: usize) {
        for (route, owner) in self.routes.iter_mut().zip(setup.map(version)) {
            if *route != owner && (*route == shard || setup.has(Defect::PublishWholeMap)) {
                *route = owner;
                self.gateways[owner].splits = setup.splits_of(owner, version);
            }
        }
    }

    fn hand_over(&mut self, setup: &Setup, shard: usize) -> Option<()> {
        let version = self.gateways[shard].new_map?;
        let parts = self.gateways[shard].drain(setup, setup.splits_of(shard, version))?;
        self.publish(setup, shard, version);
        for part in parts {
            self.route(part, setup.map(version));
        }
        Some(())
    }

    /// Takes one step. Returns `None` if the action is not possible or has no effect.
    fn step(&mut self, setup: &Setup, action: Action) -> Option<()> {
        match action {
            Action::Issue(keys) => {
                self.route(Part { command: self.commands.len(), keys }, self.routes);
                self.commands.push(Command { keys, outcomes: [None; KEYS] });
            }
            Action::Send { shard, reaches_leader } => {
                let gateway = &mut self.gateways[shard];
                let (number, part) = gateway.send(reaches_leader);
                let request = Request { shard, number, splits: gateway.splits, part: Some(part) };
                self.network.extend(reaches_leader.then_some(request));
            }
            Action::ChangeLeader { shard } => self.change_leader(setup, shard),
            Action::Apply { request, is_reply_lost } => {
                self.apply(setup, request, is_reply_lost)?
            }
            Action::Cut => {
                let split = setup.splits[self.cuts];
                self.shards[split.new] = self.shards[split.old].cut(setup, split.keys);
                self.cuts += 1;
            }
            Action::LearnMap { shard, version } => {
                self.gateways[shard].new_map = Some(version);
                if setup.has(Defect::PublishBeforeDraining) {
                    self.publish(setup, shard, version);
                }
            }
            Action::HandOver { shard } => self.hand_over(setup, shard)?,
            Action::Expire { shard, at } => {
                let answer = self.gateways[shard].expire(setup, at)?;
                self.answer(Some(answer));
                self.expiries += 1;
            }
        }
        Some(())
    }

    fn gateway_actions(&self, setup: &Setup, shard: usize, actions: &mut Vec<Action>) {
        let gateway = &self.gateways[shard];
        if gateway.may_send() {
            actions
                .extend([true, false].map(|reaches_leader| Action::Send { shard, reaches_leader }));
        }
        if gateway.lowest_unanswered() < gateway.numbers.len() {
            actions.push(Action::ChangeLeader { shard });
        }
        if gateway.new_map.is_some() {
            actions.push(Action::HandOver { shard });
        } else if self.routes.contains(&shard) {
            let versions =
                (1..=self.cuts).filter(|&it| setup.splits_of(shard, it) > gateway.splits);
            actions.extend(versions.map(|version| Action::LearnMap { shard, version }));
        }
        if self.expiries < setup.expiries_max {
            let positions = 0..gateway.numbers.len() + gateway.unsent.len();
            actions.extend(positions.map(|at| Action::Expire { shard, at }));
        }
    }
}

impl Model for Setup {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let count = self.splits.iter().map(|split| split.new + 1).max().unwrap_or(1);
        let mut shards = vec![Shard::default(); count];
        for (key, &owner) in self.owners.iter().enumerate() {
            shards[owner].writes[key] = Some(Vec::new());
        }
        vec![State {
            commands: Vec::new(),
            routes: self.owners,
            gateways: vec![Gateway::default(); count],
            shards,
            network: BTreeSet::new(),
            cuts: 0,
            expiries: 0,
        }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        if let Some(choices) = self.commands.get(state.commands.len()) {
            actions.extend(choices.iter().copied().map(Action::Issue));
        }
        if state.cuts < self.splits.len() {
            actions.push(Action::Cut);
        }
        for &request in &state.network {
            actions.extend(
                [false, true].map(|is_reply_lost| Action::Apply { request, is_reply_lost }),
            );
        }
        for shard in 0..state.gateways.len() {
            state.gateway_actions(self, shard, actions);
        }
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut next = state.clone();
        next.step(self, action)?;
        (next != *state).then_some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let mut properties = properties::safety();
        properties.extend(properties::coverage());
        properties
    }
}
