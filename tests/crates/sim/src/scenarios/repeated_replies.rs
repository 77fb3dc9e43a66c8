//! Commands that are applied, but whose replies are lost with their leader.

use std::time::Duration;

use base::ShardId;
use resp::Value;
use tokio::time::sleep;

use super::scenario_with;
use super::splits::one_shard;

#[test]
fn a_repeated_reply_shows_the_entries_that_later_commands_have_removed() {
    scenario_with(one_shard, async |cluster| {
        let leader = cluster.leader(ShardId(0));
        let gateway = cluster.other(leader);
        cluster.ask(gateway, &["XGROUP CREATE k g 0 MKSTREAM"]).await;
        let pipeline = [
            "XADD k 1-0 job first",
            "MULTI",
            "XLEN k",
            "XRANGE k - +",
            "EXEC",
            "XREADGROUP GROUP g c NOACK STREAMS k >",
            "XTRIM k MAXLEN 0",
            "DEL k",
            "XADD k 1-0 job second",
        ];
        // The third node completes the majority, and the gateway hears nothing of it.
        cluster.net.block(leader, gateway);
        let asking = cluster.start_asking(gateway, &pipeline);
        sleep(Duration::from_millis(200)).await;
        let stored = cluster.ask(leader, &["XRANGE k - +"]).await;
        assert!(stored[0].to_string().contains("second") && !asking.is_finished());
        cluster.crash(leader);

        let list = |items: &[Value]| Value::Array(items.to_vec());
        let fields = list(&[Value::bulk("job"), Value::bulk("first")]);
        let entries = list(&[list(&[Value::bulk("1-0"), fields])]);
        let expected = [
            list(&[Value::Integer(1), entries.clone()]),
            list(&[list(&[Value::bulk("k"), entries])]),
            Value::Integer(1),
        ];
        assert_eq!(asking.await.unwrap()[4..7], expected);
        cluster.agree().await;
    });
}
