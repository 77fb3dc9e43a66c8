//! The ways in which a command may add to the memory of its shard. The leader decides by them what to
//! restrict, and `apply` what a restriction refuses. A command without a demand is never refused for memory.

use bytes::Bytes;

use super::costs::Adds;
use super::{Command, Step};
use crate::api::command::costs::Member;
use crate::api::command::{AutoClaim, Claim, DeliveryCommand, Producer};
use crate::api::delivery::{Action, Fetch};
use crate::api::read::ReadFrom;
use crate::api::scripting::{Effect, Script};

#[derive(Clone, Copy, Debug)]
pub(crate) enum Demand<'a> {
    /// Creates this key, or adds to it.
    Data(&'a Bytes),
    /// Creates a group unless it exists.
    Group { key: &'a Bytes, group: &'a Bytes },
    /// Creates a consumer unless it exists.
    Consumer(Member<'a>),
    /// Delivers up to `count` new entries; 0 stands for any number.
    Deliveries { to: Member<'a>, count: u64 },
}

impl Command {
    /// Calls `visit` with each `Demand` of the command. Visits nothing for a transaction, a script or joined
    /// appends: their demands belong to the individual steps, calls and appends.
    pub(crate) fn visit_demands<'a>(&'a self, mut visit: impl FnMut(Demand<'a>)) {
        match self.costs().adds {
            Adds::Released(nack) if nack.force => visit(Demand::Data(&nack.key)),
            Adds::Nothing
            | Adds::Appends
            | Adds::Outcomes(..)
            | Adds::Saved
            | Adds::Settled(..)
            | Adds::Released(_)
            | Adds::Upkeep(..)
            | Adds::Pages(_)
            | Adds::Moves(_)
            | Adds::Removal(_)
            | Adds::MovedElements(_) => {}
            Adds::Arguments
            | Adds::Scheduled
            | Adds::DueEntries
            | Adds::Redriven(_)
            | Adds::Strings(_)
            | Adds::Piece(_) => self.keys().map(Demand::Data).for_each(visit),
            Adds::Policy { key, .. }
            | Adds::Pause(key)
            | Adds::Retention(key)
            | Adds::Cancelled { key, .. }
            | Adds::Elements(key, _)
            | Adds::Copy { to: key, .. } => visit(Demand::Data(key)),
            Adds::Group { key, group } => visit(Demand::Group { key, group }),
            Adds::Consumer(member) => visit(Demand::Consumer(member)),
            Adds::Delivered(command) => command.visit_demands(visit),
        }
    }

    pub(crate) fn saves_value(&self) -> bool {
        match self.costs().adds {
            Adds::Settled(_, settlements) => {
                settlements.iter().any(|(_, it)| matches!(it, Action::Save(_)))
            }
            adds => matches!(adds, Adds::Saved),
        }
    }

    /// Whether the command appends under a request id that outlasts its answer. A numbered id does not.
    pub(crate) fn has_lasting_id(&self) -> bool {
        self.producer().is_some_and(|it| it.answered.is_none())
    }

    /// The producer of a single append that has a request id.
    pub(crate) fn producer(&self) -> Option<&Producer> {
        match self {
            Self::Add(add) => add.producer.as_ref(),
            Self::AddAll(all) => all.producer.as_ref(),
            _ => None,
        }
    }

    /// Lets scripts with computed names run while disk space is low, up to a call that needs space.
    pub fn forbid_computed_growth(&mut self) {
        self.change_scripts(|script| {
            if script.effect == Effect::Any {
                script.effect = Effect::Changes;
            }
        });
    }

    /// Changes the command if it is a script, or the scripts among the steps of a transaction.
    pub(crate) fn change_scripts(&mut self, change: fn(&mut Script)) {
        match self {
            Self::Script(script) => change(script),
            Self::Transaction(transaction) => {
                for step in &mut transaction.steps {
                    if let Step::Command(Self::Script(script)) = step {
                        change(script);
                    }
                }
            }
            _ => {}
        }
    }

    /// The command, and the commands among its steps if it is a transaction, each with its parts.
    pub fn with_steps(&self) -> impl Iterator<Item = &Command> {
        let steps = match self {
            Self::Transaction(transaction) => &transaction.steps[..],
            _ => &[],
        };
        let commands = steps.iter().filter_map(|step| match step {
            Step::Command(command) => Some(command),
            Step::Query(_) => None,
        });
        std::iter::once(self).chain(commands).flat_map(Self::with_parts)
    }
}

impl DeliveryCommand {
    fn visit_demands<'a>(&'a self, mut visit: impl FnMut(Demand<'a>)) {
        match self {
            Self::Read(read) => {
                for (key, from) in &read.streams {
                    let to = Member { key, group: &read.group, consumer: &read.consumer };
                    visit(Demand::Consumer(to));
                    if *from == ReadFrom::New {
                        visit(Demand::Deliveries { to, count: read.count });
                    }
                }
            }
            Self::Fetch(Fetch { key, group, consumer, entries_max, .. }) => {
                let to = Member { key, group, consumer };
                visit(Demand::Consumer(to));
                visit(Demand::Deliveries { to, count: *entries_max });
            }
            Self::AutoClaim(AutoClaim { key, group, consumer, .. }) => {
                visit(Demand::Consumer(Member { key, group, consumer }))
            }
            Self::Claim(Claim { key, group, consumer, force, .. }) => {
                visit(Demand::Consumer(Member { key, group, consumer }));
                if *force {
                    visit(Demand::Data(key));
                }
            }
        }
    }
}
