//! What followers tell each other about the loss of their leader, and which of them campaigns. Has
//! no clock and sends nothing.
//!
//! ```text
//! request  the vote for the leader
//! reply    loss u8: 0 none, 1 silent, 2 gone; may lead u8; last log id
//! ```

use std::collections::BTreeMap;

use base::{NodeId, ShardId};
use bytes::{BufMut, Bytes, BytesMut};
use replica::runtime::types::{DecodeError, FieldReader, LogId, encode_log_id};

/// How a follower has lost its leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// The leader's lease has ended, and its node sends nothing.
    Silent,
    /// The leader's node is gone, and no read of this term relies on its lease.
    Gone,
}

/// A follower's reply to another voter: whether it has lost its leader, whether it may become the
/// leader, and where its log ends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Account {
    /// How the follower has lost the leader. `None` if it still has that leader, or follows another
    /// one.
    pub loss: Option<Loss>,
    pub may_lead: bool,
    pub last_log_id: Option<LogId>,
}

impl Account {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(20);
        out.put_u8(match self.loss {
            None => 0,
            Some(Loss::Silent) => 1,
            Some(Loss::Gone) => 2,
        });
        out.put_u8(self.may_lead.into());
        encode_log_id(self.last_log_id.as_ref(), &mut out);
        out.freeze()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = FieldReader::new("account of a follower", bytes);
        let loss = match reader.u8()? {
            0 => None,
            1 => Some(Loss::Silent),
            2 => Some(Loss::Gone),
            _ => return Err(reader.error("unknown tag")),
        };
        let may_lead = reader.u8()? != 0;
        let last_log_id = reader.log_id()?;
        reader.end()?;
        Ok(Self { loss, may_lead, last_log_id })
    }
}

/// The accounts of a group's voters.
pub(crate) type Accounts = BTreeMap<NodeId, Account>;

/// An election to start: a quorum of the voters has lost the leader and could vote for `candidate`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Election {
    pub candidate: NodeId,
    /// How the leader was lost: [`Loss::Gone`] only if a whole quorum reports it as gone.
    pub loss: Loss,
}

/// Chooses the election to start from the voters' accounts, if any. The candidate has the longest log.
/// Ties are broken by the shard id, so that the shards of a lost node get different leaders.
pub fn election(
    accounts: &Accounts,
    shard: ShardId,
    is_quorum: impl Fn(&[NodeId]) -> bool,
) -> Option<Election> {
    let those = |holds: &dyn Fn(&Account) -> bool| -> Vec<NodeId> {
        let lost = accounts.iter().filter(|(_, it)| it.loss.is_some() && holds(it));
        lost.map(|(node, _)| *node).collect()
    };
    let longest = those(&|it| it.may_lead).iter().map(|it| accounts[it].last_log_id).max()?;
    let best = those(&|it| it.may_lead && it.last_log_id == longest);
    let candidate = best[usize::from(shard.0) % best.len()];
    // A voter with a longer log would refuse its vote.
    if !is_quorum(&those(&|it| it.last_log_id <= longest)) {
        return None;
    }
    let gone = those(&|it| it.last_log_id <= longest && it.loss == Some(Loss::Gone));
    let loss = if is_quorum(&gone) { Loss::Gone } else { Loss::Silent };
    Some(Election { candidate, loss })
}

#[cfg(test)]
mod tests {
    use replica::runtime::types::log_id;

    use super::*;

    fn account(loss: Option<Loss>, index: u64) -> Account {
        Account { loss, may_lead: true, last_log_id: Some(log_id(1, index)) }
    }

    fn gone(index: u64) -> Account {
        account(Some(Loss::Gone), index)
    }

    /// The candidate and the loss among `voters` nodes, of which nodes 1, 2... give these accounts.
    fn among(voters: usize, shard: u16, accounts: &[Account]) -> Option<(u64, Loss)> {
        let accounts = (1..).map(NodeId).zip(accounts.iter().copied()).collect();
        let election = election(&accounts, ShardId(shard), |nodes| 2 * nodes.len() > voters)?;
        Some((election.candidate.0, election.loss))
    }

    #[test]
    fn a_minority_calls_no_election() {
        assert_eq!(among(3, 0, &[gone(5)]), None);
        assert_eq!(among(3, 0, &[gone(5), account(None, 5)]), None);
        assert_eq!(among(5, 0, &[gone(5), gone(5), account(None, 5), account(None, 4)]), None);
    }

    #[test]
    fn the_longest_log_campaigns_and_equal_ones_share_the_shards() {
        for shard in 0..4 {
            assert_eq!(among(3, shard, &[gone(5), gone(6)]), Some((2, Loss::Gone)));
            let by_turns = 1 + u64::from(shard % 2);
            assert_eq!(among(3, shard, &[gone(5), gone(5)]), Some((by_turns, Loss::Gone)));
        }
    }

    #[test]
    fn the_lease_is_passed_only_if_a_quorum_says_that_the_leader_is_gone() {
        let silent = account(Some(Loss::Silent), 5);
        assert_eq!(among(3, 0, &[gone(6), silent]), Some((1, Loss::Silent)));
        assert_eq!(among(5, 0, &[gone(6), silent, gone(5), gone(5)]), Some((1, Loss::Gone)));
    }

    #[test]
    fn a_node_that_may_not_lead_only_votes() {
        let leaving = |index| Account { may_lead: false, ..gone(index) };
        assert_eq!(among(3, 0, &[leaving(5), gone(5)]), Some((2, Loss::Gone)));
        assert_eq!(among(3, 0, &[leaving(6), gone(5)]), None, "it would refuse its vote");
        assert_eq!(among(3, 0, &[leaving(5), leaving(5)]), None);
    }

    #[test]
    fn an_account_is_decoded_as_it_was() {
        for account in [Account::default(), gone(7), account(Some(Loss::Silent), 1)] {
            assert_eq!(Account::decode(&account.encode()).ok(), Some(account));
        }
    }
}
