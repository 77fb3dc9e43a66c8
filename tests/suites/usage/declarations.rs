//! What `declare` does about other groups and about the user's permissions.

use tests::grpc::{block_on, client};
use weir_client::{Client, Declaration, Error};

use crate::groups::{HOUR, patient, with_group};
use crate::one_node;

#[test]
fn no_group_loses_entries_because_another_removes_its_finished_ones() {
    with_group("kept", 0, patient(), async |client, unprotected| {
        let tidy = client.group("kept", "tidy");
        let keep = Declaration::default().keep_finished(HOUR);
        let refused = tidy.declare(keep.clone()).await;
        assert!(matches!(&refused, Err(Error::Refused(it)) if it.message.contains("\"g\" lacks")));
        assert!(matches!(tidy.status().await, Err(Error::NotFound(_))));

        drop(unprotected.declare(Declaration::default().protect(true)).await.unwrap());
        assert_eq!(tidy.declare(keep.clone()).await.unwrap().warnings, [""; 0]);
        let later = client.group("kept", "later");
        drop(later.declare(Declaration::default()).await.unwrap());
        assert!(later.status().await.unwrap().policy.unwrap().protect);

        // A worker still starts if it has nothing to change.
        unprotected.set_policy(Some(patient())).await.unwrap();
        assert_eq!(tidy.declare(keep).await.unwrap().warnings.len(), 1);
        let warnings = unprotected.declare(Declaration::default()).await.unwrap().warnings;
        assert!(warnings.iter().any(|it| it.contains("lacks `protect`")), "{warnings:?}");
    });
}

#[test]
fn a_declaration_needs_permissions_only_for_what_it_changes() {
    let cluster = one_node();
    let mut redis = cluster.client(0);
    redis.ask("ACL SETUSER consumer on >secret ~declared +xreadgroup +xack");
    redis.ask("ACL SETUSER owner on >secret ~declared +xreadgroup +xgroup");
    block_on(async {
        let group_of = |user: &str| {
            let builder = Client::builder([cluster.nodes[0].grpc()]).user(user).password("secret");
            builder.build().unwrap().group("declared", "g")
        };
        let limited = |count| Declaration::default().pending_max(count);
        assert!(matches!(group_of("consumer").declare(limited(5)).await, Err(Error::Denied(_))));

        let warnings = group_of("owner").declare(limited(5)).await.unwrap().warnings;
        assert!(warnings[0].contains("no dead-letter stream"), "{warnings:?}");
        let warnings = group_of("consumer").declare(limited(5)).await.unwrap().warnings;
        assert!(warnings[0].contains("no dead-letter stream"), "{warnings:?}");
        let refused = group_of("consumer").declare(limited(6)).await.unwrap_err();
        assert!(refused.to_string().contains("pending_max=6"), "{refused}");

        let group = client(&cluster, 0).group("declared", "g");
        drop(group.declare(Declaration::default().deliveries_max(3)).await.unwrap());
        let policy = group.status().await.unwrap().policy.unwrap();
        assert_eq!(policy.dead_letter, Some((3, "{declared}:dead".into())));
        assert_eq!(policy.controls.unwrap().pending_max, Some(5));
    });
}
