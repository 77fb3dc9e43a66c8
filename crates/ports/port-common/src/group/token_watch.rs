//! Finds the open deliveries of a call whose tokens are no longer valid, as after a cancellation.
//!
//! It reads this node's own replica, which costs no message. That replica may lack a delivery yet, so a token counts
//! as revoked only after a read behind a barrier.

use std::collections::BTreeMap;
use std::future::pending;
use std::mem::replace;

use futures::FutureExt;
use futures::future::BoxFuture;
use streams::delivery::{Action, Settled, Token};
use streams::query::Query;
use streams::reply::{Entry, Reply};
use tokio::time::{Interval, MissedTickBehavior, interval};

use super::call::GroupCall;
use crate::failure::if_found;
use crate::limits::{TOKEN_CHECK_INTERVAL, WATCHED_TOKENS_MAX};

pub struct TokenWatch {
    call: GroupCall,
    /// The tokens of the open deliveries, and whether each was open at the last tick already.
    open: BTreeMap<Token, bool>,
    ticks: Interval,
    checking: Option<BoxFuture<'static, Vec<Token>>>,
}

impl TokenWatch {
    pub fn new(call: GroupCall) -> Self {
        let mut ticks = interval(TOKEN_CHECK_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self { call, open: BTreeMap::new(), ticks, checking: None }
    }

    pub fn add(&mut self, tokens: impl Iterator<Item = Token>) {
        let room = WATCHED_TOKENS_MAX.saturating_sub(self.open.len());
        self.open.extend(tokens.take(room).map(|token| (token, false)));
    }

    /// Forgets the tokens that the call's client has used up.
    pub fn note_settlements(&mut self, settlements: &[(Token, Action)]) {
        for (token, _) in settlements.iter().filter(|(_, action)| !action.keeps_delivery()) {
            self.open.remove(token);
        }
    }

    /// Waits until some tokens are revoked, and returns each once. Dropping the future loses none.
    pub async fn revoked(&mut self) -> Vec<Token> {
        loop {
            if let Some(checking) = &mut self.checking {
                let mut revoked = checking.await;
                self.checking = None;
                revoked.retain(|token| self.open.remove(token).is_some());
                if !revoked.is_empty() {
                    return revoked;
                }
            }
            if self.open.is_empty() {
                return pending().await;
            }
            self.ticks.tick().await;
            let older = self
                .open
                .iter_mut()
                .filter_map(|(token, is_old)| replace(is_old, true).then_some(*token));
            let older = Vec::from_iter(older);
            if !older.is_empty() {
                self.checking = Some(check(self.call.clone(), older).boxed());
            }
        }
    }
}

/// Those of the tokens that are revoked. A read that gets no answer finds none; the next check tries again.
async fn check(call: GroupCall, tokens: Vec<Token>) -> Vec<Token> {
    let GroupCall { backend, key, group, .. } = call;
    let query = |tokens: &[Token]| Query::Tokens {
        key: key.clone(),
        group: group.clone(),
        tokens: tokens.to_vec(),
    };
    let own = backend.shards.read_here(backend.shard_of(Some(&key)), query(&tokens)).await;
    let doubtful = match own {
        Ok(Reply::Refused(_)) => tokens,
        own => invalid(tokens, own.ok()),
    };
    if doubtful.is_empty() {
        return doubtful;
    }
    match if_found(backend.read(query(&doubtful)).await) {
        // The group or its stream was deleted.
        Ok(None) => doubtful,
        confirmed => invalid(doubtful, confirmed.ok().flatten()),
    }
}

fn invalid(tokens: Vec<Token>, reply: Option<Reply<Entry>>) -> Vec<Token> {
    let Some(Reply::Settled(results)) = reply else { return Vec::new() };
    let results = tokens.into_iter().zip(results);
    results.filter(|(_, result)| *result == Settled::NotYours).map(|(token, _)| token).collect()
}
