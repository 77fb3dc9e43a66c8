//! The questions of [`enrolment`](crate::enrolment) as gRPC calls.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use base::NodeId;
use peer_proto::peer::enrolment_client::EnrolmentClient;
use peer_proto::peer::enrolment_server::{Enrolment, EnrolmentServer};
use peer_proto::peer::{self as wire, answer, question};
use tls::{EVERY_NODE, PeerCertificate};
use tokio::runtime::Handle;
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use super::calls::{CALL_BYTES_MAX, Caller};
use super::limits::DIAL_TIMEOUT;
use super::threads::run_on;
use crate::enrolment::{Answer, Answerer, Applicant, Obstacle, Purpose, Question};
use crate::error::DialError;
use crate::frames::{cluster_bytes, cluster_of};

/// Timeout for a request for a node id. The answering member must call the applicant back, catch up with the
/// meta group, and commit a change. After a timeout the request is retried, which is safe.
const ENROL_TIMEOUT: Duration = Duration::from_secs(30);

/// Holds the object that answers enrolment questions for this node, once it has been set.
pub(super) type AnswererSlot = Arc<OnceLock<Arc<dyn Answerer>>>;

/// Sends an enrolment question to the node at `address`, and returns its answer.
pub(super) async fn ask(
    caller: Caller<'_>,
    address: &str,
    question: Question,
) -> Result<Answer, DialError> {
    let limit = match question.purpose {
        Purpose::Enrol(_) => ENROL_TIMEOUT,
        Purpose::Stage { .. } | Purpose::Removal { .. } => DIAL_TIMEOUT,
    };
    caller.call(EVERY_NODE, address, limit, |channel| ask_over(channel, question.clone())).await
}

async fn ask_over(channel: Channel, question: Question) -> Result<Answer, DialError> {
    let mut client = EnrolmentClient::new(channel).max_decoding_message_size(CALL_BYTES_MAX);
    let answer =
        client.ask(encode_question(question)).await.map_err(|status| match status.code() {
            tonic::Code::Unimplemented => DialError::NoEnrolment,
            _ => DialError::LaneRefused(status),
        })?;
    decode_answer(answer.into_inner()).ok_or(DialError::UnknownAnswer)
}

/// The gRPC service that receives other nodes' enrolment questions.
pub(super) struct EnrolmentService {
    answerer: AnswererSlot,
    /// The thread on which questions are answered, whichever thread has received them.
    thread: Handle,
}

pub(super) fn service(answerer: AnswererSlot, thread: Handle) -> EnrolmentServer<EnrolmentService> {
    EnrolmentServer::new(EnrolmentService { answerer, thread })
        .max_decoding_message_size(CALL_BYTES_MAX)
}

#[tonic::async_trait]
impl Enrolment for EnrolmentService {
    async fn ask(
        &self,
        request: Request<wire::Question>,
    ) -> Result<Response<wire::Answer>, Status> {
        let answerer =
            self.answerer.get().ok_or_else(|| Status::unimplemented("no enrolment"))?.clone();
        let certificate = request.extensions().get::<Option<PeerCertificate>>().cloned().flatten();
        if certificate.is_some_and(|certificate| !certificate.names(EVERY_NODE)) {
            return Err(Status::permission_denied("the certificate does not name every node"));
        }
        let question = decode_question(request.into_inner());
        let question = question.ok_or_else(|| Status::invalid_argument("an unknown question"))?;
        let answer = run_on(&self.thread, async move { answerer.answer(question).await }).await;
        let answer = answer.ok_or_else(|| Status::unavailable("stopping"))?;
        Ok(Response::new(encode_answer(answer)))
    }
}

fn encode_question(Question { cluster_name, password, purpose }: Question) -> wire::Question {
    let purpose = match purpose {
        Purpose::Stage { peer, obstacle } => {
            let obstacle = obstacle.map(encode_obstacle);
            question::Purpose::Stage(wire::StageQuestion { peer, obstacle })
        }
        Purpose::Enrol(Applicant { peer, resp, resp_cluster, grpc, token, may_replace }) => {
            let asked = wire::EnrolQuestion { peer, resp, resp_cluster, grpc, token, may_replace };
            question::Purpose::Enrol(asked)
        }
        Purpose::Removal { cluster, node } => {
            let cluster = cluster_bytes(cluster);
            question::Purpose::Removal(wire::RemovalQuestion { cluster, node: node.0 })
        }
    };
    wire::Question { cluster_name, password: password.into(), purpose: Some(purpose) }
}

fn decode_question(question: wire::Question) -> Option<Question> {
    let purpose = match question.purpose? {
        question::Purpose::Stage(wire::StageQuestion { peer, obstacle }) => {
            Purpose::Stage { peer, obstacle: obstacle.map(decode_obstacle) }
        }
        question::Purpose::Enrol(asked) => {
            let wire::EnrolQuestion { peer, resp, resp_cluster, grpc, token, may_replace } = asked;
            Purpose::Enrol(Applicant { peer, resp, resp_cluster, grpc, token, may_replace })
        }
        question::Purpose::Removal(wire::RemovalQuestion { cluster, node }) => {
            Purpose::Removal { cluster: cluster_of(&cluster)?, node: NodeId(node) }
        }
    };
    Some(Question {
        cluster_name: question.cluster_name,
        password: question.password.into(),
        purpose,
    })
}

fn encode_answer(answer: Answer) -> wire::Answer {
    let kind = match answer {
        Answer::Unformed { peers, token } => {
            answer::Kind::Unformed(wire::Unformed { peers, token })
        }
        Answer::Formed => answer::Kind::Formed(wire::Formed {}),
        Answer::Admitted { node, members } => {
            let members = members.into_iter().map(|(id, address)| (id.0, address)).collect();
            answer::Kind::Admitted(wire::Admitted { node: node.0, members })
        }
        Answer::Refused(obstacle) => answer::Kind::Refused(encode_obstacle(obstacle)),
        Answer::Removed => answer::Kind::Removed(wire::Removed {}),
    };
    wire::Answer { kind: Some(kind) }
}

fn decode_answer(answer: wire::Answer) -> Option<Answer> {
    Some(match answer.kind? {
        answer::Kind::Unformed(wire::Unformed { peers, token }) => {
            Answer::Unformed { peers, token }
        }
        answer::Kind::Formed(wire::Formed {}) => Answer::Formed,
        answer::Kind::Admitted(wire::Admitted { node, members }) => {
            let members = members.into_iter().map(|(id, address)| (NodeId(id), address)).collect();
            Answer::Admitted { node: NodeId(node), members }
        }
        answer::Kind::Refused(obstacle) => Answer::Refused(decode_obstacle(obstacle)),
        answer::Kind::Removed(wire::Removed {}) => Answer::Removed,
    })
}

fn encode_obstacle(Obstacle { cause, next_step }: Obstacle) -> wire::Obstacle {
    wire::Obstacle { cause, next_step }
}

fn decode_obstacle(wire::Obstacle { cause, next_step }: wire::Obstacle) -> Obstacle {
    Obstacle { cause, next_step }
}
