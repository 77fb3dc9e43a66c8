//! The configuration keys of the sections that apply only to nodes configured by name instead of by id.

use super::Allowed::{Flag, Names, Path, Text};
use super::Fallback::{Computed, Default};
use super::{SectionSpec, key};

pub(crate) static ENROLMENT: SectionSpec = SectionSpec {
    name: "enrolment",
    is_list: false,
    doc: "Takes the place of `[[node]]` and `node.id`, for [nodes by name](../operations/nodes-by-name.md). \
          It needs `peers`, and one of the two `record_` keys.",
    keys: &[
        key(
            "peers",
            Names,
            Computed("nodes have ids"),
            "The names of the nodes that form the cluster. An empty node asks them for an id. Once \
             the cluster has formed, they may be any members.",
        ),
        key(
            "domain",
            Text,
            Computed("none"),
            "A node is reached at `NAME.DOMAIN`, or else at `NAME`. All nodes have the port numbers of \
             `[listen]`.",
        ),
        key(
            "former_domain",
            Text,
            Computed("none"),
            "Set it to the earlier `domain` when all nodes [have moved](../operations/nodes-by-name.md) to a \
             new one, or to `.` if they had none. Otherwise a node refuses data from another domain, \
             which may be a copy.",
        ),
        key(
            "record_file",
            Path,
            Computed("none"),
            "A file that records that the cluster has formed. Its directory must exist, and must \
             outlive the data directories. Nodes may share it. A relative path starts at `cluster.toml`.",
        ),
        key(
            "record_config_map",
            Text,
            Computed("none"),
            "A ConfigMap of Kubernetes, in the pod's namespace, that records that the cluster has \
             formed. It must exist, and the pod must be allowed to `get` and `patch` it.",
        ),
        key(
            "replace_empty",
            Flag,
            Default("false"),
            "`true`: if this node was a member and its data directory is empty, it replaces its former \
             self. A volume that is mounted wrongly looks empty, too.",
        ),
    ],
};

pub(crate) static KUBERNETES: SectionSpec = SectionSpec {
    name: "kubernetes",
    is_list: false,
    doc: "For nodes by name that ask the API of Kubernetes. It is at the address in the variables \
          `KUBERNETES_SERVICE_HOST` and `KUBERNETES_SERVICE_PORT`, which every pod has.",
    keys: &[
        key(
            "node",
            Text,
            Computed("none"),
            "The Node on which the pod runs. Without `node.zone`, its label \
             `topology.kubernetes.io/zone` is the zone. The pod must be allowed to `get` it.",
        ),
        key(
            "account_dir",
            Path,
            Default("/var/run/secrets/kubernetes.io/serviceaccount"),
            "Has the files `token`, `ca.crt` and `namespace` of the pod's service account.",
        ),
    ],
};
