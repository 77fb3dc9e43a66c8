//! The costs that older rules give to commands.

use super::Command;
use super::costs::{CallSteps, Costs, Work};
use crate::api::rules::{Behaviour, Rules};

impl Command {
    /// The costs that `apply` charges under these rules.
    pub(crate) fn costs_under(&self, rules: Rules) -> Costs<'_> {
        if let Self::Add(add) = self
            && add.last_id.is_some()
            && !rules.has(Behaviour::UniformAppendCosts)
        {
            return Costs {
                work: Work::Constant,
                steps: CallSteps::Nothing,
                keeps_entries: false,
                ..self.costs()
            };
        }
        if matches!(self, Self::Settlement(super::SettlementCommand::Cancel { .. }))
            && !rules.has(Behaviour::CancelledMeansEnded)
        {
            return Costs { keeps_entries: true, ..self.costs() };
        }
        self.costs()
    }
}
