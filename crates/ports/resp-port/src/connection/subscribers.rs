//! Asks the other nodes for their subscribers before a PUBSUB starts, or an EXEC with one. Clients of the plain port
//! take the cluster for one server. Clients of the cluster port ask each node themselves, as they do with Redis.

use std::sync::Arc;

use bytes::Bytes;
use dialect::spec::Spec;

use super::Connection;
use super::socket::Socket;
use super::states::NextRequest;
use crate::shared::census::{self, Question};
use crate::shared::options::PortMode;
use crate::table::{Control, Handler, Row};

impl<S: Socket> Connection<S> {
    /// What the peers have yet to answer before the request in `args` can start.
    pub(super) fn question_for_peers(&self, row: &Row) -> Option<Question> {
        let transaction = &self.session.transaction;
        let selections = |spec: &Spec, args: &[Bytes]| {
            if spec.container == Some("PUBSUB") { Question::of(args).0 } else { Vec::new() }
        };
        let all = match row.handler {
            Handler::Transaction(Control::Exec) => {
                transaction.sent().iter().flat_map(|(spec, args)| selections(spec, args)).collect()
            }
            Handler::Local(_) if !transaction.is_open() => selections(&row.spec, &self.args),
            _ => return None,
        };
        let must_ask = !all.is_empty()
            && self.port.options.mode == PortMode::Standalone
            && self.session.subscribers_at_peers.is_none()
            && self.is_permitted(&row.spec);
        must_ask.then_some(Question(all))
    }

    /// Begins to ask the peers, if the next request needs their answers. Earlier replies leave meanwhile.
    pub(super) fn ask_peers(&mut self) {
        let (NextRequest::Waiting(row), None) = (self.next, &self.asking_peers) else { return };
        let Some(question) = self.question_for_peers(row) else { return };
        let shards = Arc::clone(&self.port.shards);
        self.asking_peers = Some(Box::pin(async move {
            let answers = match shards.bus() {
                Some(bus) => bus.ask_peers(question.encode()).await?,
                None => Vec::new(),
            };
            Ok(census::sum_of(&answers))
        }));
    }
}
