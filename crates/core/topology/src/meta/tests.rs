//! Replacing nodes, changing settings, and the encoding: golden bytes, round trips, truncated bytes.

use super::*;

fn addresses(name: &str) -> Addresses {
    let at = |port: u16| format!("{name}:{port}");
    Addresses { peer: at(4), resp: at(1), resp_cluster: at(2), grpc: at(3) }
}

fn formed() -> Meta {
    let mut meta = Meta::default();
    let nodes = (1..=3).map(|id| (NodeId(id), addresses(&format!("n{id}")))).collect();
    assert_eq!(meta.apply(MetaCommand::Form { shards: 8, nodes }), MetaReply::Done);
    meta
}

#[test]
fn a_cluster_is_formed_once() {
    let mut meta = formed();
    let before = meta.clone();
    let nodes = BTreeMap::from([(NodeId(9), addresses("other"))]);
    assert_eq!(meta.apply(MetaCommand::Form { shards: 2, nodes }), MetaReply::Done);
    assert_eq!(meta, before);
    assert_eq!(meta.map().unwrap().len(), 8);
    assert_eq!(meta.node_next(), NodeId(4));
}

#[test]
fn a_lost_node_is_replaced_under_a_new_id_and_its_own_is_never_used_again() {
    let mut meta = formed();
    let replace = MetaCommand::Replace { lost: NodeId(2), addresses: addresses("n4") };
    assert_eq!(meta.apply(replace.clone()), MetaReply::Node(NodeId(4)));
    assert_eq!(meta.apply(replace.clone()), MetaReply::Node(NodeId(4)), "the command is repeated");
    assert_eq!(meta.replacements().collect::<Vec<_>>(), [(NodeId(2), NodeId(4))]);
    for refused in [(2, "n5"), (3, "n5"), (9, "n5")] {
        let command =
            MetaCommand::Replace { lost: NodeId(refused.0), addresses: addresses(refused.1) };
        assert!(matches!(meta.apply(command), MetaReply::Refused(_)), "{refused:?}");
    }
    assert_eq!(meta.apply(MetaCommand::Replaced { lost: NodeId(2) }), MetaReply::Done);
    assert_eq!(meta.nodes()[&NodeId(2)].state, NodeState::Gone);
    assert_eq!(meta.nodes()[&NodeId(4)].state, NodeState::Active);
    assert!(matches!(meta.apply(replace), MetaReply::Refused(_)));
    assert_eq!(meta.node_next(), NodeId(5));
}

#[test]
fn skipping_ids_never_frees_one_and_is_bounded() {
    let mut meta = formed();
    let values = [(FORMAT_SETTING.to_owned(), base::Format::NEWEST.number().into())].into();
    meta.apply(MetaCommand::Configure { values });
    for id in [6, 6, 2, u64::MAX] {
        let reply = meta.apply(MetaCommand::Members(MemberChange::SkipTo(NodeId(id))));
        assert_eq!(reply == MetaReply::Done, id != u64::MAX);
        assert_eq!(meta.node_next(), NodeId(6));
    }
}

#[test]
fn a_node_that_is_lost_while_it_joins_can_be_replaced() {
    let mut meta = formed();
    let replace =
        |lost, name| MetaCommand::Replace { lost: NodeId(lost), addresses: addresses(name) };
    assert_eq!(meta.apply(replace(2, "n4")), MetaReply::Node(NodeId(4)));
    assert_eq!(meta.apply(replace(4, "n5")), MetaReply::Node(NodeId(5)));
    assert_eq!(meta.apply(replace(4, "n5")), MetaReply::Node(NodeId(5)), "the command is repeated");
    let both = [(NodeId(2), NodeId(5)), (NodeId(4), NodeId(5))];
    assert_eq!(meta.replacements().collect::<Vec<_>>(), both);
    for lost in [2, 4] {
        assert_eq!(meta.apply(MetaCommand::Replaced { lost: NodeId(lost) }), MetaReply::Done);
        assert_eq!(meta.nodes()[&NodeId(lost)].state, NodeState::Gone);
        // The new node is active once it has taken both places.
        let is_active = meta.nodes()[&NodeId(5)].state == NodeState::Active;
        assert_eq!(is_active, lost == 4);
    }
    assert_eq!(meta.nodes()[&NodeId(5)].state, NodeState::Active);
    assert_eq!(meta.apply(replace(3, "n6")), MetaReply::Node(NodeId(6)));
}

fn values(of: &[(&str, u64)]) -> BTreeMap<String, u64> {
    of.iter().map(|(name, value)| ((*name).to_owned(), *value)).collect()
}

#[test]
fn each_change_of_settings_raises_their_revision() {
    let mut meta = formed();
    let long = "x".repeat(65);
    let mut configure =
        |of: &[(&str, u64)]| meta.apply(MetaCommand::Configure { values: values(of) });
    assert_eq!(configure(&[("a", 1), ("b", 2)]), MetaReply::Configured(1));
    assert_eq!(configure(&[("b", 2)]), MetaReply::Configured(1), "no value changed");
    assert_eq!(configure(&[("b", 3)]), MetaReply::Configured(2));
    assert!(matches!(configure(&[(long.as_str(), 1)]), MetaReply::Refused(_)));
    let many: Vec<String> = (0..63).map(|number| format!("n{number}")).collect();
    let many: Vec<(&str, u64)> = many.iter().map(|name| (name.as_str(), 1)).collect();
    assert!(matches!(configure(&many), MetaReply::Refused(_)));
    assert_eq!(configure(&many[..62]), MetaReply::Configured(3));
    let ClusterSettings { revision, values } = meta.settings();
    assert_eq!((*revision, values.len(), values["a"], values["b"]), (3, 64, 1, 3));
}

#[test]
fn encodings_decode_to_the_same_value_and_truncated_ones_are_refused() {
    let mut meta = formed();
    meta.apply(MetaCommand::Replace { lost: NodeId(1), addresses: addresses("n4") });
    let bytes = meta.encode();
    assert_eq!(Meta::decode(&bytes), Ok(meta.clone()));
    (0..bytes.len()).for_each(|cut| assert!(Meta::decode(&bytes[..cut]).is_err(), "{cut}"));
    meta.apply(MetaCommand::Configure { values: values(&[("a", 1)]) });
    let bytes = meta.encode();
    assert_eq!(Meta::decode(&bytes), Ok(meta.clone()));
    (0..bytes.len()).for_each(|cut| assert!(Meta::decode(&bytes[..cut]).is_err(), "{cut}"));
    let nodes = BTreeMap::from([(NodeId(1), addresses("n1"))]);
    for command in [
        MetaCommand::Configure { values: values(&[("a", 1), ("b", u64::MAX)]) },
        MetaCommand::Form { shards: 4, nodes },
        MetaCommand::Replace { lost: NodeId(1), addresses: addresses("x") },
        MetaCommand::Replaced { lost: NodeId(7) },
        MetaCommand::Members(MemberChange::SkipTo(NodeId(7))),
    ] {
        let bytes = command.encode();
        assert_eq!(MetaCommand::decode(&bytes), Ok(command));
        (0..bytes.len()).for_each(|cut| assert!(MetaCommand::decode(&bytes[..cut]).is_err()));
    }
    let refused = MetaReply::Refused("no".into());
    for reply in [MetaReply::Done, MetaReply::Node(NodeId(3)), refused, MetaReply::Configured(7)] {
        assert_eq!(MetaReply::decode(&reply.encode()), Ok(reply));
    }
}

#[test]
fn the_bytes_on_disk_do_not_change() {
    let command = MetaCommand::Replaced { lost: NodeId(0x0102) };
    assert_eq!(command.encode(), [1, 3, 2, 1, 0, 0, 0, 0, 0, 0]);
    let command = MetaCommand::Members(MemberChange::SkipTo(NodeId(0x0102)));
    assert_eq!(command.encode(), [1, 16, 2, 1, 0, 0, 0, 0, 0, 0]);
    let mut meta = Meta::default();
    let nodes =
        BTreeMap::from([(NodeId(1), Addresses { peer: "p".into(), ..Addresses::default() })]);
    meta.apply(MetaCommand::Form { shards: 3, nodes });
    let golden = [
        &[1, 3, 0, 2, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0][..],
        &[1, 0, 0, 0, 0, 0, 0, 0, 1, 1, 0, 0, 0, b'p', 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0],
    ];
    assert_eq!(meta.encode(), golden.concat());
    meta.apply(MetaCommand::Configure { values: values(&[("ab", 0x0102)]) });
    let mut golden = golden.concat();
    golden[0] = 2;
    golden.extend([1, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 2, 0, 0, 0, b'a', b'b', 2, 1]);
    golden.extend([0; 6]);
    assert_eq!(meta.encode(), golden);
}

fn change_defaults(based_on: u64, prefix: &[u8], idle_ms: Option<u64>) -> MetaCommand {
    let limits = idle_ms.map(|ms| PrefixLimits { idle_ms: Some(ms), ..PrefixLimits::default() });
    MetaCommand::ChangeDefaults { based_on, prefix: prefix.to_vec(), limits }
}

#[test]
fn a_late_copy_of_a_command_does_not_bring_deleted_defaults_back() {
    let mut meta = formed();
    let set = change_defaults(0, b"chat:", Some(5));
    assert_eq!(meta.apply(set.clone()), MetaReply::Done);
    assert_eq!(meta.apply(set.clone()), MetaReply::Done, "the command is repeated");
    assert_eq!(meta.apply(change_defaults(1, b"chat:", None)), MetaReply::Done);
    assert_eq!(meta.apply(set), MetaReply::Outdated);
    assert_eq!(*meta.defaults(), ClusterDefaults { revision: 2, by_prefix: BTreeMap::new() });
}

#[test]
fn the_prefixes_with_defaults_are_bounded_in_number_and_length() {
    let mut meta = formed();
    let mut change = |prefix: &[u8], idle_ms| {
        meta.apply(change_defaults(meta.defaults().revision, prefix, idle_ms))
    };
    let long = [b'x'; crate::DEFAULTS_PREFIX_BYTES_MAX + 1];
    assert!(matches!(change(&long, Some(1)), MetaReply::Refused(_)));
    for number in 0..crate::DEFAULTS_PREFIXES_MAX {
        assert_eq!(change(number.to_string().as_bytes(), Some(1)), MetaReply::Done);
    }
    assert!(matches!(change(b"more", Some(1)), MetaReply::Refused(_)));
    assert_eq!(change(b"7", Some(2)), MetaReply::Done);
    assert_eq!(change(b"7", None), MetaReply::Done);
    assert_eq!(change(b"more", Some(1)), MetaReply::Done);
}

#[test]
fn the_bytes_of_defaults_do_not_change() {
    let number = |value: u64| value.to_le_bytes();
    let prefix = [1, 0, 0, 0, b'c'];
    let limits = [&[0, 0, 0, 1][..], &number(9)].concat();
    let command = change_defaults(0, b"c", Some(9));
    assert_eq!(command.encode(), [&[1, 17][..], &number(0), &prefix, &[1], &limits].concat());
    assert_eq!(MetaCommand::decode(&command.encode()), Ok(command.clone()));
    let alone = PrefixLimits { idle_ms: Some(9), ..PrefixLimits::default() };
    assert_eq!(alone.encode(), [&[1][..], &limits].concat());
    assert_eq!(PrefixLimits::decode(&alone.encode()), Ok(alone));
    let mut meta = formed();
    meta.apply(command);
    let bytes = meta.encode();
    let no_splits = [0; 13];
    let end = [&no_splits[..], &number(1), &[1, 0, 0, 0], &prefix, &limits].concat();
    assert!(bytes[0] == 5 && bytes.ends_with(&end), "{bytes:?}");
    assert_eq!(Meta::decode(&bytes), Ok(meta));
    (0..bytes.len()).for_each(|cut| assert!(Meta::decode(&bytes[..cut]).is_err(), "{cut}"));
}

#[test]
fn the_bytes_of_zones_and_new_addresses_do_not_change() {
    let node = NodeId(2);
    let id = node.0.to_le_bytes();
    let name = [1, 0, 0, 0, b'z'];
    let set = MetaCommand::Members(MemberChange::SetZone { node, zone: "z".parse().ok() });
    let unset = MetaCommand::Members(MemberChange::SetZone { node, zone: None });
    let addresses = Addresses { peer: "z".into(), ..Addresses::default() };
    let moved = MetaCommand::Members(MemberChange::SetAddresses { node, addresses });
    assert_eq!(set.encode(), [&[1, 18][..], &id, &[1], &name].concat());
    assert_eq!(unset.encode(), [&[1, 18][..], &id, &[0]].concat());
    assert_eq!(moved.encode(), [&[1, 19][..], &id, &name, &[0; 12]].concat());
    assert_eq!(MetaCommand::decode(&moved.encode()), Ok(moved));

    let mut meta = formed();
    meta.apply(MetaCommand::Configure { values: values(&[(FORMAT_SETTING, 12)]) });
    let before = meta.encode();
    assert_eq!(meta.apply(set.clone()), MetaReply::Done);
    let no_splits_or_defaults = [0; 14];
    let added = [&no_splits_or_defaults[..], &[1, 0, 0, 0], &id, &name].concat();
    assert!(meta.encode().starts_with(&[&[6], &before[1..], &added].concat()));
    meta.apply(unset);
    assert_eq!(meta.encode(), before);

    meta.apply(set);
    meta.apply(change_defaults(0, b"c", Some(9)));
    let bytes = meta.encode();
    assert_eq!(Meta::decode(&bytes), Ok(meta));
    (0..bytes.len()).for_each(|cut| assert!(Meta::decode(&bytes[..cut]).is_err(), "{cut}"));
}

#[test]
fn a_replaced_node_cannot_change_its_addresses() {
    let mut meta = formed();
    meta.apply(MetaCommand::Configure { values: values(&[(FORMAT_SETTING, 12)]) });
    meta.apply(MetaCommand::Replace { lost: NodeId(2), addresses: addresses("n4") });
    for (id, is_accepted) in [(1, true), (2, false), (9, false)] {
        let change = MemberChange::SetAddresses { node: NodeId(id), addresses: addresses("new") };
        assert_eq!(meta.apply(MetaCommand::Members(change)) == MetaReply::Done, is_accepted);
    }
    assert_eq!(meta.nodes()[&NodeId(1)].addresses, addresses("new"));
    assert_eq!(meta.nodes()[&NodeId(2)].addresses, addresses("n2"));
}

#[test]
fn a_token_key_is_replaced_only_by_its_successor_and_sets_up_no_users() {
    let set = |generation, secret: &str| {
        MetaCommand::SetTokenKey(TokenKey { generation, secret: crate::TokenSecret(secret.into()) })
    };
    let mut meta = Meta::default();
    for (command, reply) in [
        (set(1, "first"), MetaReply::Done),
        (set(1, "first"), MetaReply::Done),
        (set(1, "rival"), MetaReply::Outdated),
        (set(2, "second"), MetaReply::Done),
        // A late copy must not revive the tokens that were revoked.
        (set(1, "first"), MetaReply::Outdated),
    ] {
        assert_eq!(meta.apply(MetaCommand::decode(&command.encode()).unwrap()), reply);
    }
    assert!(!meta.users().are_set_up());
    assert!(meta.encode().ends_with(b"\x02\0\0\0\0\0\0\0\x06\0\0\0second"));

    meta.apply(MetaCommand::ChangeUsers {
        based_on: 2,
        changes: [("ann".into(), Some(Vec::new()))].into(),
    });
    assert!(meta.users().are_set_up());
    assert_eq!(meta.users().token_generation(), 2);
    assert_eq!(Meta::decode(&meta.encode()).unwrap(), meta);
    assert_eq!(Users::decode(&meta.users().encode()).unwrap(), **meta.users());
    assert!(!format!("{meta:?}").contains(&format!("{:?}", b"second")));
}
