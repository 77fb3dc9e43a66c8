//! The controls of a policy in requests that have them or not, and pauses.

use streams::command::{Command, GroupCommand};
use streams::error::Refusal;
use streams::policy::{Policy, PolicyOption, Value};
use streams::reply::Reply;
use tonic::Code;
use weir_proto::v1;
use weir_proto::v1::groups_client::GroupsClient;
use weir_proto::v1::update_group_request::Change;

use super::cluster_rig::last_command;
use super::{TestServer, group_page, in_time, info};

/// What an empty policy of a request stands for, with a control.
fn limited() -> Policy {
    Policy { ack_wait_ms: Some(30_000), pending_max: Some(5), ..Policy::default() }
}

/// The command that an update with these controls proposes.
async fn update(server: &TestServer, controls: Option<v1::Controls>) -> Command {
    propose(server, Change::Policy(v1::Policy { controls, ..Default::default() })).await
}

async fn propose(server: &TestServer, change: Change) -> Command {
    server.shards.script(Ok(Reply::Ok));
    let request = v1::UpdateGroupRequest {
        stream: "s".into(),
        group: "g".into(),
        change: Some(change),
        ..Default::default()
    };
    in_time(GroupsClient::new(server.channel().await).update_group(request)).await.unwrap();
    last_command(&server.shards)
}

#[tokio::test]
async fn only_an_update_that_names_the_controls_replaces_them() {
    let server = TestServer::start().await;
    for (controls, pending_max) in [(None, Some(5)), (Some(v1::Controls::default()), None)] {
        let Command::Group(GroupCommand::UpdatePolicy { patch, .. }) =
            update(&server, controls).await
        else {
            panic!("an update without quotas keeps them")
        };
        assert_eq!(patch.applied_to(&limited()).pending_max, pending_max);
    }
}

#[tokio::test]
async fn a_patch_changes_only_the_options_that_it_lists() {
    let server = TestServer::start().await;
    let options = vec!["pending_max".into(), "deliveries_max".into()];
    let policy = Some(v1::Policy { deliveries_max: 6, protect: true, ..Default::default() });
    let command = propose(&server, Change::Patch(v1::PolicyPatch { options, policy })).await;
    let Command::Group(GroupCommand::UpdatePolicy { patch, .. }) = command else {
        panic!("{command:?}")
    };
    assert_eq!(
        Vec::from_iter(patch.changes()),
        [(PolicyOption::MaxDeliver, Some(Value::Number(6))), (PolicyOption::MaxPending, None)]
    );
}

#[tokio::test]
async fn a_worker_that_names_no_controls_finds_its_group_although_it_has_some() {
    let server = TestServer::start().await;
    let mut groups = GroupsClient::new(server.channel().await);
    for (policy, expected) in [
        (v1::Policy::default(), Ok(false)),
        (v1::Policy { protect: true, ..Default::default() }, Err(Code::AlreadyExists)),
        (
            v1::Policy { controls: Some(Default::default()), ..Default::default() },
            Err(Code::AlreadyExists),
        ),
    ] {
        server.shards.script(Ok(Reply::Refused(Refusal::GroupExists)));
        server.shards.script(Ok(group_page(Some(limited()))));
        let request = v1::CreateGroupRequest {
            stream: "s".into(),
            group: "g".into(),
            policy: Some(policy),
            ..Default::default()
        };
        let created = in_time(groups.create_group(request)).await;
        assert_eq!(created.map(|it| it.get_ref().created).map_err(|it| it.code()), expected);
    }
}

#[tokio::test]
async fn a_pause_of_no_time_is_not_taken_for_one_without_end() {
    let server = TestServer::start().await;
    let request = v1::PauseGroupRequest {
        stream: "s".into(),
        group: "g".into(),
        duration_ms: Some(0),
        ..Default::default()
    };
    let paused = in_time(GroupsClient::new(server.channel().await).pause_group(request)).await;
    assert_eq!(info(&paused.unwrap_err()).reason, "PAUSE_ZERO");
}
