//! The table of gRPC's methods: all that the layers in front of the services know about each.

use std::collections::HashMap;
use std::sync::LazyLock;

use axum::extract::Request;
use port_common::failure::Effect;
use port_common::rights::Operation;

use Needs::{Login, Nothing, Permission};
use Service::{Calls, Cluster, Groups, Health, Other, Reads, Streams};
use WhenCutOff::{Ends, SendsAway, Stays};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Service {
    Streams,
    Groups,
    Reads,
    Calls,
    Cluster,
    Health,
    /// Reflection, or a service that doesn't exist.
    Other,
}

impl Service {
    pub(super) fn name(self) -> &'static str {
        match self {
            Streams => "weir.v1.Streams",
            Groups => "weir.v1.Groups",
            Reads => "weir.v1.Reads",
            Calls => "weir.v1.Calls",
            Cluster => "weir.v1.Cluster",
            Health => "grpc.health.v1.Health",
            Other => "",
        }
    }
}

/// What a caller must have.
#[derive(Clone, Copy, Debug)]
pub(super) enum Needs {
    Nothing,
    Login,
    Permission(Operation),
}

/// What happens to a call at a node that has lost the majority of the nodes, or is fenced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WhenCutOff {
    /// The call is about this very node, so its client keeps the connection.
    Stays,
    /// The client is asked to connect anew.
    SendsAway,
    /// The call also ends at the loss, since it waits for entries.
    Ends,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Method {
    pub(super) service: Service,
    pub(super) name: &'static str,
    pub(super) needs: Needs,
    pub(super) effect: Effect,
    /// Whether a call lasts as long as its client likes.
    pub(super) waits: bool,
    pub(super) when_cut_off: WhenCutOff,
    /// Whether the method takes a single request with entries.
    pub(super) has_entries: bool,
}

pub(super) const METHODS: &[Method] = &[
    writes(Streams, "Append", Permission(Operation::Append)).with_entries(),
    writes(Streams, "AppendMany", Permission(Operation::Append)).waiting(),
    writes(Streams, "AppendAll", Permission(Operation::AppendAll)).with_entries(),
    writes(Streams, "AppendMulti", Permission(Operation::AppendMulti)).with_entries(),
    writes(Streams, "Schedule", Permission(Operation::Schedule)).with_entries(),
    writes(Streams, "Unschedule", Permission(Operation::Unschedule)),
    reads(Streams, "ListScheduled", Permission(Operation::ListScheduled)),
    reads(Streams, "Range", Permission(Operation::Range)),
    reads(Streams, "Tail", Permission(Operation::Follow)).waiting().when_cut_off(Ends),
    reads(Streams, "Describe", Permission(Operation::Describe)),
    reads(Streams, "ListStreams", Permission(Operation::ListStreams)),
    writes(Streams, "SetRetention", Permission(Operation::SetRetention)),
    reads(Streams, "CountEntries", Permission(Operation::Describe)),
    writes(Streams, "TrimStream", Permission(Operation::Trim)),
    writes(Streams, "DeleteEntries", Permission(Operation::DeleteEntries)),
    writes(Streams, "Erase", Permission(Operation::DeleteEntries)),
    writes(Streams, "DeleteStream", Permission(Operation::DeleteStream)),
    writes(Streams, "ExpireStream", Permission(Operation::ExpireStream)),
    // A token allows only what its issuer may do.
    reads(Streams, "IssueToken", Login),
    writes(Streams, "RevokeTokens", Permission(Operation::SetUser)),
    writes(Streams, "SetDefaults", Permission(Operation::SetDefaults)),
    writes(Streams, "DeleteDefaults", Permission(Operation::DeleteDefaults)),
    reads(Streams, "ListDefaults", Permission(Operation::ListDefaults)),
    writes(Groups, "CreateGroup", Permission(Operation::CreateGroup)),
    writes(Groups, "DeclareGroup", Permission(Operation::Deliver)),
    writes(Groups, "UpdateGroup", Permission(Operation::SetPolicy)),
    reads(Groups, "GetGroup", Permission(Operation::ListGroups)),
    reads(Groups, "ListGroups", Permission(Operation::ListGroups)),
    writes(Groups, "DeleteGroup", Permission(Operation::DeleteGroup)),
    writes(Groups, "SeekGroup", Permission(Operation::SeekGroup)),
    writes(Groups, "PauseGroup", Permission(Operation::Pause)),
    writes(Groups, "ResumeGroup", Permission(Operation::Resume)),
    reads(Groups, "GetHolds", Permission(Operation::ListHolds)),
    writes(Groups, "Fetch", Permission(Operation::Deliver)).waiting().when_cut_off(Ends),
    writes(Groups, "Consume", Permission(Operation::Deliver)).waiting().when_cut_off(Ends),
    writes(Groups, "Settle", Permission(Operation::Acknowledge)),
    reads(Groups, "ListPending", Permission(Operation::ListPending)),
    writes(Groups, "Requeue", Permission(Operation::Requeue)),
    writes(Groups, "Redrive", Permission(Operation::Redrive)),
    reads(Groups, "GetJobs", Permission(Operation::GetJobs)),
    reads(Groups, "WaitForJob", Permission(Operation::GetJobs)).waiting(),
    writes(Groups, "CancelJob", Permission(Operation::CancelJob)),
    reads(Groups, "ListJobs", Permission(Operation::GetJobs)),
    writes(Groups, "CancelJobs", Permission(Operation::CancelJob)),
    // Each read or write of these two gets a permit of its own.
    reads(Reads, "ReadMany", Login),
    writes(Calls, "CallMany", Login).waiting().when_cut_off(Ends),
    reads(Calls, "WaitForJobs", Permission(Operation::GetJobs)).waiting().when_cut_off(Ends),
    reads(Cluster, "Status", Login).when_cut_off(Stays),
    reads(Cluster, "Diagnose", Login).when_cut_off(Stays),
    reads(Cluster, "DiagnosePeers", Permission(Operation::Monitor)),
    writes(Cluster, "LiftFence", Permission(Operation::ChangeNodes)),
    reads(Cluster, "CheckNode", Permission(Operation::ChangeNodes)),
    writes(Cluster, "ReplaceNode", Permission(Operation::ChangeNodes)),
    writes(Cluster, "AddNode", Permission(Operation::ChangeNodes)),
    writes(Cluster, "RemoveNode", Permission(Operation::ChangeNodes)),
    writes(Cluster, "DrainNode", Permission(Operation::ChangeNodes)),
    writes(Cluster, "SetReplicas", Permission(Operation::ChangeNodes)),
    writes(Cluster, "AddStandby", Permission(Operation::ChangeNodes)),
    writes(Cluster, "SwitchVoters", Permission(Operation::ChangeNodes)),
    writes(Cluster, "SetLeaderZone", Permission(Operation::ChangeNodes)),
    writes(Cluster, "SplitShard", Permission(Operation::ChangeNodes)),
    writes(Cluster, "CancelSplit", Permission(Operation::ChangeNodes)),
    writes(Cluster, "Scrub", Permission(Operation::ChangeNodes)),
    writes(Cluster, "WriteOff", Permission(Operation::ChangeNodes)),
    writes(Cluster, "Vacuum", Permission(Operation::ChangeNodes)),
    writes(Cluster, "LowerClock", Permission(Operation::ChangeNodes)),
    reads(Cluster, "ListKeysAhead", Permission(Operation::ChangeNodes)),
    writes(Cluster, "FinishUpgrade", Permission(Operation::FinishUpgrade)),
    writes(Cluster, "SetUser", Permission(Operation::SetUser)),
    reads(Cluster, "ListUsers", Permission(Operation::ListUsers)),
    writes(Cluster, "DeleteUser", Permission(Operation::DeleteUser)),
    reads(Cluster, "BackupCluster", Permission(Operation::ListUsers)),
    reads(Cluster, "Backup", Permission(Operation::Backup)),
    reads(Cluster, "BackupIncrement", Permission(Operation::Backup)),
    reads(Cluster, "ReportBackup", Permission(Operation::Backup)),
    writes(Cluster, "Restore", Permission(Operation::Restore)),
    writes(Cluster, "RecordRestore", Permission(Operation::Restore)),
    reads(Health, "Check", Nothing),
    reads(Health, "Watch", Nothing).waiting(),
];

/// Stands for reflection, and for every method that doesn't exist.
const UNLISTED: Method = reads(Other, "", Login);

const fn reads(service: Service, name: &'static str, needs: Needs) -> Method {
    Method { effect: Effect::Read, ..writes(service, name, needs) }
}

const fn writes(service: Service, name: &'static str, needs: Needs) -> Method {
    let effect = Effect::Write;
    Method {
        service,
        name,
        needs,
        effect,
        waits: false,
        when_cut_off: SendsAway,
        has_entries: false,
    }
}

impl Method {
    pub(super) fn of(request: &Request) -> &'static Self {
        static BY_PATH: LazyLock<HashMap<String, &Method>> =
            LazyLock::new(|| METHODS.iter().map(|it| (it.path(), it)).collect());
        BY_PATH.get(request.uri().path()).copied().unwrap_or(&UNLISTED)
    }

    fn path(&self) -> String {
        format!("/{}/{}", self.service.name(), self.name)
    }

    const fn waiting(self) -> Self {
        Self { waits: true, ..self }
    }

    const fn when_cut_off(self, when_cut_off: WhenCutOff) -> Self {
        Self { when_cut_off, ..self }
    }

    const fn with_entries(self) -> Self {
        Self { has_entries: true, ..self }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use prost::Message;
    use prost_types::{FileDescriptorSet, MethodDescriptorProto};
    use weir_proto::v1;

    use super::*;

    /// The methods that the port serves, by their paths.
    fn described() -> BTreeMap<String, MethodDescriptorProto> {
        let sets = [v1::DESCRIPTORS, tonic_health::pb::FILE_DESCRIPTOR_SET];
        let mut methods = BTreeMap::new();
        for file in sets.into_iter().flat_map(|it| FileDescriptorSet::decode(it).unwrap().file) {
            for service in &file.service {
                let path = |name: &str| format!("/{}.{}/{name}", file.package(), service.name());
                methods.extend(service.method.iter().map(|it| (path(it.name()), it.clone())));
            }
        }
        methods
    }

    #[test]
    fn the_table_has_each_method_of_the_descriptors_once() {
        let mut listed = Vec::from_iter(METHODS.iter().map(Method::path));
        listed.sort();
        assert_eq!(listed, Vec::from_iter(described().into_keys()));
    }

    #[test]
    fn a_row_agrees_with_the_name_and_the_form_of_its_method() {
        const VERBS_OF_READS: [&str; 7] =
            ["Get", "List", "Wait", "Count", "Describe", "Diagnose", "Read"];
        let described = described();
        for method in METHODS {
            let has_verb_of_read = VERBS_OF_READS.iter().any(|verb| method.name.starts_with(verb));
            assert!(!has_verb_of_read || method.effect == Effect::Read, "{method:?}");
            assert!(!described[&method.path()].client_streaming() || method.waits, "{method:?}");
        }
    }

    #[test]
    fn every_method_but_five_and_health_needs_the_permission_for_a_command() {
        let is_open = |method: &&Method| match method.needs {
            Permission(operation) => operation.command().name.is_empty(),
            Login => true,
            Nothing => method.service != Health,
        };
        let open = Vec::from_iter(METHODS.iter().filter(is_open).map(|it| it.name));
        assert_eq!(open, ["IssueToken", "ReadMany", "CallMany", "Status", "Diagnose"]);
    }
}
