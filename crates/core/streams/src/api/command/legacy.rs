//! The costs that older rules give to commands.

use super::Command;
use super::costs::{CallSteps, Costs, Returns, Work};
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
        let mut costs = self.costs();
        if matches!(self, Self::Settlement(super::SettlementCommand::Cancel { .. })) {
            costs.keeps_entries = !rules.has(Behaviour::CancelledMeansEnded);
            if !rules.has(Behaviour::MeasuredReplies) {
                costs.returns = Returns::Little;
            }
        }
        costs
    }
}
