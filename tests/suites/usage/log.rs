//! A stream as a log, from the command line and from Rust: searches, replays and gaps.

use std::time::{Duration, UNIX_EPOCH};

use futures::TryStreamExt;
use futures::future::try_join_all;
use tests::cluster::Cluster;
use tests::grpc::block_on;
use tests::shell::{printed, refused};
use weir_client::{
    AppendAll, AppendMulti, Client, EntryId, EntryPage, Error, Follow, Range, Search,
};

use crate::group_commands::{json_of, words};
use crate::one_node;

#[test]
fn the_command_line_searches_replays_and_warns_of_slips() {
    let cluster = one_node();
    let run = |line| json_of(&cluster, line);
    let records =
        (0..30).map(|n| format!("{{\"n\": {n}, \"fields\": {{\"message\": \"paid\"}}}}\n"));
    printed(&cluster, &words("append -s log --json"), &records.collect::<String>());
    assert_eq!(run("read -s log --where n=27 --from yesterday")["fields"]["n"], "27");
    assert_eq!(run("read -s log --where 9 --follow -n 1")["fields"]["n"], "9");
    assert_eq!(run("read -s log --having n=2 --follow --until n=25")["fields"]["n"], "2");
    assert!(run("stream ls log")["shard"].is_u64());

    run("group create -s log -g g --only-new");
    assert_eq!(run("group seek -s log -g g --to 2020-01-01T14:00 --yes")["lag"], 30);
    let (_, error) = refused(&cluster, &words("group seek -s log -g g --to end"), b"");
    assert!(error.contains("will never get"), "{error}");
    assert_eq!(
        run("group seek -s log -g g --to 2200-01-01 --yes")["after"],
        run("stream ls log")["last_id"]
    );

    run("stream trim -s log --keep-newest 1");
    let (_, error) = refused(&cluster, &words("read -s log --from 2-0"), b"");
    assert!(error.contains("--allow-gaps"), "{error}");
    for options in ["", " --follow"] {
        let (_, error) =
            refused(&cluster, &words(&format!("read -s deleted --from 5-0{options}")), b"");
        assert!(error.contains("--allow-gaps"), "{error}");
    }
    for (line, warning) in [
        ("-s lgo", "lgo does not exist"),
        ("-s log --from 1600000000", "write 1600000000000"),
        ("-s log --from 1d", "were trimmed"),
        ("-s log --from 2-0 --allow-gaps", "were trimmed"),
    ] {
        let (_, said) = outputs(&cluster, &format!("read {line}"));
        assert!(said.contains(warning), "{said}");
    }
}

/// Runs a command that must succeed. Returns its standard output and its standard error.
fn outputs(cluster: &Cluster, line: &str) -> (String, String) {
    let line = format!("{line} --node {}", cluster.nodes[0].grpc());
    let output = tests::cluster::run(&words(&line)).unwrap();
    assert!(output.status.success(), "{output:?}");
    (String::from_utf8(output.stdout).unwrap(), String::from_utf8(output.stderr).unwrap())
}

#[test]
fn a_trim_says_what_it_has_understood_and_asks_no_script() {
    let cluster = one_node();
    let ids = ["1700000000000", "1700000000001", "1750000000000"];
    cluster.client(0).ask_all(ids.map(|id| format!("XADD dated {id} f v"))).unwrap();
    let (printed, said) =
        outputs(&cluster, "stream trim -s dated --before 2024-06-15T12:00Z --json");
    assert_eq!(printed.trim(), r#"{"removed":2}"#);
    assert!(["2 entries", "2024-06-1", "leaves 1"].iter().all(|it| said.contains(it)), "{said}");
    let (_, said) = outputs(&cluster, "stream trim -s dated --before 20261201000000");
    assert!(["2612-", "leaves it empty"].iter().all(|it| said.contains(it)), "{said}");
}

#[test]
fn a_seek_to_the_end_skips_blocked_entries_and_its_way_back_restores_them() {
    let cluster = one_node();
    let mut client = cluster.client(0);
    for control in ["ORDERBY", "FAIRBY"] {
        client.ask_all((1..=20).map(|id| format!("XADD {control} {id} k a"))).unwrap();
        client.ask(&format!("XGROUP CREATE {control} g 0"));
        client.ask(&format!("XGROUP SETPOLICY {control} g {control} k"));
        client.ask(&format!("XREADGROUP GROUP g c COUNT 1 STREAMS {control} >"));
        let seek = format!("group seek -s {control} -g g --yes --to");
        let (printed, said) = outputs(&cluster, &format!("{seek} end"));
        assert!(said.contains("skips 19 entries"), "{said}");
        client.ask(&format!("XACK {control} g 1"));
        assert!(!client.text(&format!("XREADGROUP GROUP g c STREAMS {control} >")).contains("'k'"));
        let way_back = printed.split_whitespace().last().unwrap();
        assert!(json_of(&cluster, &format!("{seek} {way_back}"))["lag"].as_u64() >= Some(19));
    }
}

#[test]
fn a_load_that_fails_can_be_repeated_without_duplicates() {
    let cluster = one_node();
    let table = [b"name\n".as_slice(), &b"Ann\n".repeat(500), b"J\xfcrgen\n"].concat();
    let file = cluster.dir().join("names.csv");
    std::fs::write(&file, &table).unwrap();
    let mut append = tests::cluster::weir_command().unwrap();
    append.args(words("append -s names --csv --node")).arg(cluster.nodes[0].grpc());
    let output = append.stdin(std::fs::File::open(file).unwrap()).output().unwrap();
    assert!(
        !output.status.success() && String::from_utf8_lossy(&output.stderr).contains("502"),
        "{output:?}"
    );
    assert_eq!(cluster.client(0).text("XLEN names"), ":0");

    // A pipe can't be checked first.
    let (_, error) = refused(&cluster, &words("append -s names --csv"), &table);
    assert!(error.contains("--skip 500"), "{error}");
    let as_utf8 = String::from_iter(table.iter().map(|byte| char::from(*byte)));
    printed(&cluster, &words("append -s names --csv --skip 500"), &as_utf8);
    assert_eq!(cluster.client(0).text("XLEN names"), ":501");
}

#[test]
fn a_flag_that_is_false_ends_no_read() {
    let cluster = one_node();
    let values = ["false", "0", "No", "null", "true", "yes"];
    cluster.client(0).ask_all(values.map(|value| format!("XADD flagged * done {value}"))).unwrap();
    let read = printed(
        &cluster,
        &words("read -s flagged --follow --from 0 --until done --field done"),
        "",
    );
    assert_eq!(Vec::from_iter(read.lines()), values[..5]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn in_rust_one_client_follows_more_streams_than_a_connection_takes_and_appends_on_conditions() {
    let cluster = one_node();
    let streams = Vec::from_iter(
        (0..if test_size::is_long() { 10_000 } else { 2200 }).map(|it| format!("followed:{it}")),
    );
    block_on(async {
        let client = &tests::grpc::client(&cluster, 0);
        let mut tails =
            Vec::from_iter(streams.iter().map(|it| client.tail_pages(it.clone(), None, "")));
        try_join_all(tails.iter_mut().map(TryStreamExt::try_next)).await.unwrap();
        let producer = client.producer().await.unwrap();
        let append =
            |stream: &String| producer.append_after(EntryId::MIN, tests::grpc::numbered(stream, 0));
        let ids = try_join_all(streams.iter().map(append)).await.unwrap();
        assert!(matches!(append(&streams[0]).await, Err(Error::Refused(_))));
        for (mut tail, id) in tails.into_iter().zip(ids) {
            assert_eq!(tail.try_next().await.unwrap().unwrap().entries[0].id, id);
        }
    });
}

#[test]
fn in_rust_a_read_begins_at_a_time_and_a_gap_can_be_an_error() {
    let cluster = one_node();
    cluster.client(0).ask_all((1..=6).map(|id| format!("XADD jobs {id} f v"))).unwrap();
    block_on(async {
        let client = Client::connect([cluster.nodes[0].grpc()]).unwrap();

        assert_eq!(client.last_entry("jobs").await.unwrap().unwrap().id.ms, 6);
        let since = Range::of("jobs").since(UNIX_EPOCH + Duration::from_millis(5));
        assert_eq!(client.range(since).try_next().await.unwrap().unwrap().id.ms, 5);
        cluster.client(0).ask("XTRIM jobs MAXLEN 0");
        let mut pages = client.range_pages(Range::of("jobs").start(EntryId::new(6, 0)), "");
        let page = pages.try_next().await.unwrap().unwrap();
        assert!(matches!(page.without_gap(), Err(Error::NotFound(it)) if it.reason == "TRIMMED"));

        let resumed = client.tail("jobs", Some(EntryId::new(2, 0))).try_next().await;
        assert!(matches!(resumed, Err(Error::NotFound(it)) if it.reason == "TRIMMED"));
    });
}

#[test]
fn in_rust_an_append_goes_to_several_streams_and_readers_learn_of_the_present_and_of_a_loss() {
    let cluster = one_node();
    let to =
        |stream: &'static str, user: &'static str| AppendAll::to(stream).entry([("user", user)]);
    block_on(async {
        let client = tests::grpc::client(&cluster, 0);
        let multi = AppendMulti::default()
            .append(to("{a}feed", "7").entry([("user", "71")]))
            .append_after(EntryId::MIN, to("a", "7"));
        let ids = client.append_multi(multi.clone().once("test", "1")).await.unwrap();
        assert_eq!(client.append_multi(multi.clone().once("test", "1")).await.unwrap(), ids);
        let conflict = client.append_multi(multi).await;
        assert!(matches!(conflict, Err(Error::Refused(it)) if it.metadata["stream"] == "a"));

        let search = Search::of(Range::of("{a}feed")).having("user=71").end_at_last();
        let pages: Vec<EntryPage> = client.search(search).try_collect().await.unwrap();
        assert_eq!(
            Vec::from_iter(pages.iter().flat_map(|it| &it.entries).map(|it| it.id)),
            [ids[0][1]]
        );

        let follow = Follow::of("{a}feed").after(EntryId::MIN).having("user=7").report_caught_up();
        let mut pages = client
            .follow(follow.clone())
            .try_skip_while(|it| std::future::ready(Ok(!it.is_caught_up)));
        assert_eq!(pages.try_next().await.unwrap().unwrap().position, Some(ids[0][1]));
        client.expire_stream("{a}feed", Duration::from_millis(1)).await.unwrap();
        assert_eq!(pages.try_next().await.unwrap().unwrap().position_lost, Some(EntryId::MIN));
        let waited =
            client.follow(follow.after(ids[0][1]).until("done")).try_collect::<Vec<_>>().await;
        assert!(matches!(waited, Err(Error::NotFound(it)) if it.reason == "POSITION_LOST"));
    });
}
