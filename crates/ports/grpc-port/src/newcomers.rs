//! Checks that a new node and the members reach each other, before the node is admitted.

use base::NodeId;
use port_common::failure::CallFailure;
use shard_api::{Member, Unreached};
use weir_proto::v1;

/// Refuses a node that runs and has a wrong address. A node that does not run yet may be admitted:
/// the meta group's leader checks it when it joins.
pub(super) async fn check(
    node: Option<&dyn shard_api::Management>,
    id: NodeId,
    member: &Member,
) -> Result<v1::CheckNodeResponse, CallFailure> {
    let Some(node) = node else { return Ok(v1::CheckNodeResponse::default()) };
    let waiting = |why, is_silent| Ok(v1::CheckNodeResponse { obstacle: Some(why), is_silent });
    match node.check_newcomer(id, member.clone()).await {
        Ok(()) => Ok(v1::CheckNodeResponse::default()),
        Err(Unreached::NotStarted(why)) => waiting(why, true),
        Err(Unreached::NotYet(why)) => waiting(why, false),
        Err(Unreached::Unconnected(why) | Unreached::Refused(why)) => Err(CallFailure::invalid(
            "UNREACHABLE_ADDRESS",
            format!("{why}; node {id} was not admitted: correct that, and repeat the command"),
        )),
    }
}
