//! What `declare` does about the stream's retention and about the user's permissions.

use tests::grpc::{block_on, client};
use weir_client::{Client, Declaration, Error};

use crate::group_commands::json_of;
use crate::groups::HOUR;
use crate::one_node;

#[test]
fn a_declaration_never_lowers_an_age_and_names_what_it_changes() {
    let cluster = one_node();
    cluster
        .client(0)
        .ask_all(
            [
                "XGROUP CREATE own plain 0 MKSTREAM",
                "XCFGSET own KEEP-MS 7200000",
                "XDEFAULTS SET by: KEEP-MS 7200000",
            ]
            .map(String::from),
        )
        .unwrap();
    let own_age = |stream: &str| {
        json_of(&cluster, &format!("stream ls {stream}"))["retention"]["age_ms"].as_u64()
    };
    block_on(async {
        let client = client(&cluster, 0);
        let declare = async |stream: &'static str, declaration| {
            client.group(stream, "g").declare(declaration).await.unwrap().warnings.join("\n")
        };
        for stream in ["own", "by:prefix"] {
            let warnings = declare(stream, Declaration::default().keep_finished(HOUR)).await;
            assert!(warnings.contains("weir stream set"), "{warnings}");
            assert_eq!(own_age(stream), Some(7_200_000));
        }
        let warnings =
            declare("own", Declaration::default().keep_finished(3 * HOUR).pending_max(5)).await;
        assert!(
            warnings.contains("from 2h to 3h") && warnings.contains("changed `pending_max`"),
            "{warnings}"
        );
        assert_eq!(declare("none", Declaration::default().keep_finished(HOUR)).await, "");
        assert_eq!(own_age("none"), Some(3_600_000));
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
