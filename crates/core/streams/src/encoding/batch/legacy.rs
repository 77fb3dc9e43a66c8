//! The versions of a batch that switch the rules by their number alone. Later ones have a field for that.

use crate::api::rules::Rules;

const SWITCHES: [(u8, Rules); 3] = [(4, Rules::V10), (5, Rules::V11), (6, Rules::V12)];

pub(super) fn version_that_begins(rules: Rules) -> Option<u8> {
    SWITCHES.into_iter().find(|(_, begun)| *begun == rules).map(|(version, _)| version)
}

pub(super) fn rules_begun_by(version: u8) -> Option<Rules> {
    SWITCHES.into_iter().find(|(switch, _)| *switch == version).map(|(_, rules)| rules)
}
