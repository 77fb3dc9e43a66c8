//! Lets a request of the previous release work until the upgrade is finished, although its command has since got a newer part.

use base::{Feature, Format};

use super::{Command, GroupCommand, Producer, ScheduleCommand, Step};
use crate::api::schedule::Naming;

impl Command {
    /// Leaves out the parts that `format` lacks and that the request can do without.
    pub fn fit(&mut self, format: Format) {
        match self {
            Self::Group(GroupCommand::UpdatePolicy { patch, .. }) => patch.fit(format),
            _ if format.has(Feature::RulesV19) => {}
            Self::Add(add) => add.producer.iter_mut().for_each(Producer::drop_terms),
            Self::AddAll(all) => all.producer.iter_mut().for_each(Producer::drop_terms),
            Self::AddEach(appends) => appends.producers_mut().for_each(Producer::drop_terms),
            Self::AddMulti(multi) => multi.commands.iter_mut().for_each(|it| it.fit(format)),
            Self::Schedule(ScheduleCommand::Add(schedule)) => {
                if let Naming::SharedRequest(request) = &schedule.naming {
                    schedule.naming = Naming::Request(request.scheduled_name.clone());
                }
            }
            Self::Transaction(transaction) => {
                for step in &mut transaction.steps {
                    if let Step::Command(command) = step {
                        command.fit(format);
                    }
                }
            }
            _ => {}
        }
    }
}
