//! `weir import --check`: finds what a Redis's clients use and Weir would refuse. It only reads the Redis, a
//! page of keys at a time.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use bytesize::ByteSize;
use resp::Value;
use streams::limits::{
    COLLECTION_OVERHEAD_BYTES, COLLECTIONS_BYTES_MAX, ELEMENT_BYTES_MAX, ELEMENT_OVERHEAD_BYTES,
    SMALL_COLLECTION_ELEMENTS_MAX, SMALL_COLLECTION_OVERHEAD_BYTES, SMALL_ELEMENT_OVERHEAD_BYTES,
    STRING_BYTES_MAX, STRING_OVERHEAD_BYTES, STRINGS_BYTES_MAX,
};

use super::error::ImportError;
use super::reply;
use super::server::{Request, SCAN_COUNT, Server, request, word};
use super::survey::Info;

/// Commands that only Redis's replicas and sentinels send. No application needs them.
const BETWEEN_SERVERS: [&str; 5] = ["psync", "replconf", "replicaof", "slaveof", "sync"];

/// The lines of the check's report: what Weir would refuse, and what could not be checked.
#[derive(Default)]
pub(crate) struct Findings {
    pub(crate) refused: Vec<String>,
    pub(crate) unchecked: Vec<String>,
}

/// `on_keys` gets the number of keys of each page.
pub(crate) async fn check(
    source: &mut Server,
    mut on_keys: impl FnMut(u64),
) -> Result<Findings, ImportError> {
    let statistics = source.call(&[b"INFO", b"commandstats"]).await?;
    let mut findings = Findings::default();
    findings.add_commands(&Info(statistics.as_text().unwrap_or_default().to_owned()));
    findings.add_server(&Info::of(source).await?);
    // Hosted services may refuse this command.
    let clients = source.replies_to(&[request(&[b"CLIENT", b"LIST"])]).await?;
    findings.add_clients(clients[0].as_text().unwrap_or_default());
    let mut keys = Keys::default();
    let mut cursor = word(0);
    loop {
        let (next, page) =
            source.query(&[b"SCAN", &cursor, b"COUNT", SCAN_COUNT], reply::scanned).await?;
        keys.add_page(source, &page).await?;
        on_keys(page.len() as u64);
        if next == "0" {
            findings.add_keys(&keys);
            return Ok(findings);
        }
        cursor = next;
    }
}

impl Findings {
    fn add_commands(&mut self, statistics: &Info) {
        let mut scripts_count = 0;
        for (name, counts) in BTreeMap::from_iter(statistics.fields()) {
            let (Some(path), calls @ 1..) =
                (name.strip_prefix("cmdstat_"), count_in(counts, "calls="))
            else {
                continue;
            };
            scripts_count += if path.starts_with("eval") { calls } else { 0 };
            match path {
                "select" => self.unchecked.push(format!(
                    "the databases that former clients have selected (calls: {calls}): Weir has only database 0"
                )),
                "client|tracking" => self.unchecked.push(format!(
                    "the options of CLIENT TRACKING (calls: {calls}): Weir has no client-side caching, and accepts only OPTIN"
                )),
                _ => {}
            }
            if let Some(why) = resp_port::why_unsupported(path)
                && !BETWEEN_SERVERS.contains(&path)
            {
                let name = path.to_ascii_uppercase().replace('|', " ");
                self.refused.push(format!("the command {name} (calls: {calls}): {why}"));
            }
        }
        if scripts_count > 0 {
            self.unchecked.push(format!(
                "the texts of scripts (calls: {scripts_count}), which Redis doesn't show. Try the \
                 application on `weir dev`; `weir status` then names what was refused"
            ));
        }
    }

    fn add_server(&mut self, info: &Info) {
        for (name, counts) in info.fields() {
            if let Some(Ok(number @ 1_u64..)) = name.strip_prefix("db").map(str::parse) {
                let count = count_in(counts, "keys=");
                self.refused
                    .push(format!("database {number} (keys: {count}): Weir has only database 0"));
            }
        }
        self.unchecked
            .push("commands from before the Redis's last start or CONFIG RESETSTAT".to_owned());
        if info.get("cluster_enabled") == Some("1") || info.get("role") == Some("slave") {
            self.unchecked
                .push("what clients send to other servers: check each primary".to_owned());
        }
    }

    /// A drained queue has no keys, so only its clients show which database it uses.
    fn add_clients(&mut self, list: &str) {
        let databases = list.split_whitespace().filter_map(|field| field.strip_prefix("db="));
        for number in BTreeSet::from_iter(databases.filter(|it| *it != "0")) {
            self.refused.push(format!("clients of database {number}: Weir has only database 0"));
        }
    }

    fn add_keys(&mut self, keys: &Keys) {
        for (what, (count, first)) in &keys.refused {
            let first = reply::shortened(first.escape_ascii().to_string());
            self.refused.push(format!("{what} (keys: {count}), such as {first}"));
        }
        for (noun, bytes, bytes_max) in [
            ("strings", keys.strings_bytes, STRINGS_BYTES_MAX),
            ("collections", keys.collections_bytes, COLLECTIONS_BYTES_MAX),
        ] {
            if bytes > bytes_max {
                let [size, limit] = [bytes, bytes_max].map(|it| ByteSize(it as u64));
                self.refused.push(format!(
                    "{noun} that count as about {size}: a shard takes {limit}, unless you raise \
                     `shard-{noun}-max-bytes`"
                ));
            }
        }
        self.unchecked.push("the sizes of single entries and elements".to_owned());
        if keys.denied_count > 0 {
            self.unchecked
                .push(format!("keys that the user may not examine: {}", keys.denied_count));
        }
    }
}

/// What the keys of database 0 add up to.
#[derive(Default)]
struct Keys {
    /// For each reason why Weir would refuse a key: the number of such keys, and the first of them.
    refused: BTreeMap<String, (u64, Bytes)>,
    strings_bytes: usize,
    collections_bytes: usize,
    denied_count: u64,
}

impl Keys {
    async fn add_page(&mut self, source: &mut Server, page: &[Bytes]) -> Result<(), ImportError> {
        let types = source
            .replies_to(&Vec::from_iter(page.iter().map(|key| request(&[b"TYPE", key]))))
            .await?;
        let typed = || page.iter().zip(types.iter().map(|it| it.as_text().unwrap_or_default()));
        let sizes = source
            .replies_to(&Vec::from_iter(
                typed().flat_map(|(key, of_type)| size_requests(key, of_type)),
            ))
            .await?;
        let number = |reply: &Value| usize::try_from(reply.as_integer().unwrap_or(0)).unwrap_or(0);
        for ((key, of_type), sizes) in typed().zip(sizes.chunks(2)) {
            self.denied_count += u64::from(sizes.iter().any(|it| it.as_error().is_some()));
            if sizes[0].as_error().is_none() {
                self.add(key, of_type, number(&sizes[0]), number(&sizes[1]));
            }
        }
        Ok(())
    }

    /// Adds a key to the totals. For a collection, the `memory` that Redis reports is taken as the size of
    /// its elements.
    fn add(&mut self, key: &Bytes, of_type: &str, length: usize, memory: usize) {
        let refused = match of_type {
            "stream" | "none" => None,
            "string" => {
                self.strings_bytes += STRING_OVERHEAD_BYTES + key.len() + length;
                (length > STRING_BYTES_MAX)
                    .then(|| format!("strings above {} MiB", STRING_BYTES_MAX >> 20))
            }
            "hash" | "set" | "zset" | "list" => {
                self.collections_bytes += memory + overhead_bytes(length);
                (memory / length.max(1) > ELEMENT_BYTES_MAX)
                    .then(|| format!("elements above {} MiB", ELEMENT_BYTES_MAX >> 20))
            }
            other => Some(format!("the type {}", other.escape_debug())),
        };
        if let Some(what) = refused {
            self.refused.entry(what).or_insert((0, key.clone())).0 += 1;
        }
    }
}

/// The requests for a key's length and memory.
fn size_requests(key: &[u8], of_type: &str) -> [Request; 2] {
    let length = match of_type {
        "string" => "STRLEN",
        "hash" => "HLEN",
        "set" => "SCARD",
        "zset" => "ZCARD",
        "list" => "LLEN",
        _ => "EXISTS",
    };
    [request(&[length.as_bytes(), key]), request(&[b"MEMORY", b"USAGE", key])]
}

fn overhead_bytes(elements_count: usize) -> usize {
    if elements_count <= SMALL_COLLECTION_ELEMENTS_MAX {
        SMALL_COLLECTION_OVERHEAD_BYTES + elements_count * SMALL_ELEMENT_OVERHEAD_BYTES
    } else {
        COLLECTION_OVERHEAD_BYTES + elements_count * ELEMENT_OVERHEAD_BYTES
    }
}

/// A number in a value of `INFO`, such as `keys=2,expires=0`.
fn count_in(counts: &str, prefix: &str) -> u64 {
    counts.split(',').find_map(|count| count.strip_prefix(prefix)?.parse().ok()).unwrap_or(0)
}
