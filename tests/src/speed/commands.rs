//! Every stream command by itself, over many connections. Each connection has a stream of its own, with enough entries for
//! commands that consume them.

use std::rc::Rc;

use resp::Value;
use resp_load::Turn;

use super::measured::{Check, single};
use super::table::{ms, rate, ratio};
use super::{Measured, Plan, Side, Table, prepare};
use crate::speed;

/// Entries of each stream beside one per turn, so that ranges never reach the end.
const ENTRIES_MORE: usize = 30;
/// Entries per group read while the streams are prepared.
const DELIVERED_TOGETHER: usize = 100;
/// Size of each entry's value.
const PAYLOAD_BYTES: usize = 100;

/// The delay of scheduled entries: none falls due during a measurement.
const HOUR_MS: u64 = 3_600_000;

/// One form of a command.
pub struct Form {
    pub name: &'static str,
    kind: Kind,
    /// State of the streams before the measurement.
    there: There,
    request: fn(&At<'_>) -> String,
    check: Check,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// A command that Redis has, too.
    Shared,
    /// A command that Redis doesn't have.
    Own,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum There {
    Nothing,
    Entries,
    /// Entries, and a group that has not read any.
    Group,
    /// Entries that are all pending for the only consumer of a group.
    Pending,
    /// A group for each turn.
    Groups,
    /// A consumer for each turn.
    Consumers,
    /// A scheduled entry for each turn, and some more.
    Scheduled,
}

/// A connection's stream and turn.
struct At<'a> {
    stream: &'a str,
    turn: usize,
}

impl At<'_> {
    /// The entry of this turn.
    fn id(&self) -> String {
        format!("{}-0", self.turn + 1)
    }
}

const fn form(
    name: &'static str,
    kind: Kind,
    there: There,
    request: fn(&At<'_>) -> String,
    check: Check,
) -> Form {
    Form { name, kind, there, request, check }
}

use Kind::{Own, Shared};

/// All measured forms of commands.
#[rustfmt::skip]
pub const FORMS: &[Form] = &[
    form("XADD", Shared, There::Nothing, |at| format!("XADD {} * data {}", at.stream, payload()), is_text),
    form("XADD MAXLEN ~ 100", Shared, There::Nothing, |at| format!("XADD {} MAXLEN ~ 100 * data {}", at.stream, payload()), is_text),
    form("XADD IDMP", Shared, There::Nothing, |at| format!("XADD {} IDMP p {} * data {}", at.stream, at.turn, payload()), is_text),
    form("XLEN", Shared, There::Entries, |at| format!("XLEN {}", at.stream), is_positive),
    form("XRANGE COUNT 10", Shared, There::Entries, |at| format!("XRANGE {} {} + COUNT 10", at.stream, at.id()), has_10),
    form("XREVRANGE COUNT 10", Shared, There::Entries, |at| format!("XREVRANGE {} + - COUNT 10", at.stream), has_10),
    form("XREAD COUNT 10", Shared, There::Entries, |at| format!("XREAD COUNT 10 STREAMS {} {}", at.stream, at.id()), gives_10),
    form("XREADGROUP COUNT 1 >", Shared, There::Group, |at| format!("XREADGROUP GROUP g c COUNT 1 STREAMS {} >", at.stream), gives_some),
    form("XREADGROUP COUNT 10 0", Shared, There::Pending, |at| format!("XREADGROUP GROUP g c COUNT 10 STREAMS {} 0", at.stream), gives_10),
    form("XACK", Shared, There::Pending, |at| format!("XACK {} g {}", at.stream, at.id()), is_1),
    form("XACKDEL", Shared, There::Pending, |at| format!("XACKDEL {} g IDS 1 {}", at.stream, at.id()), is_list_of_1),
    form("XNACK", Shared, There::Pending, |at| format!("XNACK {} g FAIL IDS 1 {}", at.stream, at.id()), is_1),
    form("XCLAIM", Shared, There::Pending, |at| format!("XCLAIM {} g other 0 {}", at.stream, at.id()), has_some),
    form("XAUTOCLAIM COUNT 10", Shared, There::Pending, |at| format!("XAUTOCLAIM {} g other 0 {} COUNT 10", at.stream, at.id()), has_10_behind_cursor),
    form("XPENDING", Shared, There::Pending, |at| format!("XPENDING {} g", at.stream), has_some),
    form("XPENDING - + 10", Shared, There::Pending, |at| format!("XPENDING {} g - + 10", at.stream), has_10),
    form("XPENDING IDLE - + 10 c", Shared, There::Pending, |at| format!("XPENDING {} g IDLE 0 - + 10 c", at.stream), has_10),
    form("XINFO STREAM", Shared, There::Pending, |at| format!("XINFO STREAM {}", at.stream), has_10),
    form("XINFO STREAM FULL", Shared, There::Pending, |at| format!("XINFO STREAM {} FULL", at.stream), has_10),
    form("XINFO GROUPS", Shared, There::Pending, |at| format!("XINFO GROUPS {}", at.stream), has_some),
    form("XINFO CONSUMERS", Shared, There::Pending, |at| format!("XINFO CONSUMERS {} g", at.stream), has_some),
    form("XGROUP CREATE", Shared, There::Entries, |at| format!("XGROUP CREATE {} g{} 0", at.stream, at.turn), is_ok),
    form("XGROUP SETID", Shared, There::Group, |at| format!("XGROUP SETID {} g {}", at.stream, at.id()), is_ok),
    form("XGROUP CREATECONSUMER", Shared, There::Group, |at| format!("XGROUP CREATECONSUMER {} g c{}", at.stream, at.turn), is_1),
    form("XGROUP DELCONSUMER", Shared, There::Consumers, |at| format!("XGROUP DELCONSUMER {} g c{}", at.stream, at.turn), is_0),
    form("XGROUP DESTROY", Shared, There::Groups, |at| format!("XGROUP DESTROY {} g{}", at.stream, at.turn), is_1),
    form("XDEL", Shared, There::Entries, |at| format!("XDEL {} {}", at.stream, at.id()), is_1),
    form("XDELEX", Shared, There::Entries, |at| format!("XDELEX {} IDS 1 {}", at.stream, at.id()), is_list_of_1),
    form("XDELEX DELREF", Shared, There::Pending, |at| format!("XDELEX {} DELREF IDS 1 {}", at.stream, at.id()), is_list_of_1),
    form("XTRIM MINID", Shared, There::Entries, |at| format!("XTRIM {} MINID {}-0", at.stream, at.turn + 2), is_1),
    form("XSETID", Shared, There::Entries, |at| format!("XSETID {} 9999999-{}", at.stream, at.turn), is_ok),
    form("XCFGSET", Shared, There::Entries, |at| format!("XCFGSET {} IDMP-MAXSIZE 100", at.stream), is_ok),
    form("XADDALL of 2", Own, There::Nothing, |at| format!("XADDALL {0} FIELDS 1 data {1} FIELDS 1 data {1}", at.stream, payload()), has_some),
    form("XADDMULTI to 2", Own, There::Nothing, |at| format!("XADDMULTI 2 {0} {{{0}}}f TO {0} FIELDS 1 data {1} TO {{{0}}}f FIELDS 1 data {1}", at.stream, payload()), has_some),
    form("XEXTEND", Own, There::Pending, |at| format!("XEXTEND {} g c IDS 1 {}", at.stream, at.id()), has_some),
    form("XSCHEDULE", Own, There::Nothing, |at| format!("XSCHEDULE {} IN {HOUR_MS} data {}", at.stream, payload()), is_text),
    form("XSCHEDULED COUNT 10", Own, There::Scheduled, |at| format!("XSCHEDULED {} COUNT 10", at.stream), has_10_behind_cursor),
    form("XUNSCHEDULE", Own, There::Scheduled, |at| format!("XUNSCHEDULE {} n{}", at.stream, at.turn), is_1),
    form("XDEFAULTS LIST", Own, There::Nothing, |_| "XDEFAULTS LIST".to_owned(), is_list),
];

fn payload() -> String {
    "x".repeat(PAYLOAD_BYTES)
}

pub(super) fn is_text(reply: &Value) -> bool {
    reply.as_text().is_some()
}

fn is_ok(reply: &Value) -> bool {
    reply.as_text() == Some("OK")
}

fn is_0(reply: &Value) -> bool {
    reply.as_integer() == Some(0)
}

fn is_1(reply: &Value) -> bool {
    reply.as_integer() == Some(1)
}

pub(super) fn is_positive(reply: &Value) -> bool {
    reply.as_integer().is_some_and(|number| number > 0)
}

fn is_list(reply: &Value) -> bool {
    reply.as_items().is_some()
}

fn is_list_of_1(reply: &Value) -> bool {
    reply.as_items().is_some_and(|items| items.len() == 1 && is_1(&items[0]))
}

fn has_some(reply: &Value) -> bool {
    reply.as_items().is_some_and(|items| !items.is_empty())
}

/// Whether a reply has at least ten items.
fn has_10(reply: &Value) -> bool {
    reply.as_items().is_some_and(|items| items.len() >= 10)
}

/// The entries of the only stream in a reply to XREAD or XREADGROUP.
pub(super) fn read(reply: &Value) -> Option<&Value> {
    reply.as_items()?.first()?.as_items()?.get(1)
}

pub(super) fn gives_some(reply: &Value) -> bool {
    read(reply).is_some_and(has_some)
}

fn gives_10(reply: &Value) -> bool {
    read(reply).is_some_and(has_10)
}

fn has_10_behind_cursor(reply: &Value) -> bool {
    reply.as_items().and_then(|items| items.get(1)).is_some_and(has_10)
}

/// The key of a connection's stream.
fn stream_of(connection: usize) -> String {
    format!("weir-speed:{connection}")
}

/// The requests that bring a connection's stream into the state that the form needs.
fn preparation(there: There, connection: usize, turns: usize) -> Vec<String> {
    let stream = stream_of(connection);
    let mut lines = vec![format!("DEL {stream}")];
    if there == There::Nothing {
        return lines;
    }
    let entries = turns + ENTRIES_MORE;
    let payload = payload();
    lines.extend((1..=entries).map(|id| format!("XADD {stream} {id}-0 data {payload}")));
    match there {
        There::Nothing | There::Entries => {}
        There::Group => lines.push(format!("XGROUP CREATE {stream} g 0")),
        There::Pending => {
            lines.push(format!("XGROUP CREATE {stream} g 0"));
            let read =
                format!("XREADGROUP GROUP g c COUNT {DELIVERED_TOGETHER} STREAMS {stream} >");
            lines.extend(std::iter::repeat_n(read, entries.div_ceil(DELIVERED_TOGETHER)));
        }
        There::Groups => {
            lines.extend((0..turns).map(|turn| format!("XGROUP CREATE {stream} g{turn} 0")));
        }
        There::Scheduled => {
            let schedule =
                |turn| format!("XSCHEDULE {stream} IN {HOUR_MS} NAME n{turn} data {payload}");
            lines.extend((0..entries).map(schedule));
        }
        There::Consumers => {
            lines.push(format!("XGROUP CREATE {stream} g 0"));
            let make = |turn| format!("XGROUP CREATECONSUMER {stream} g c{turn}");
            lines.extend((0..turns).map(make));
        }
    }
    lines
}

/// Measures one form; `None` if the side lacks it.
fn measure(plan: &Plan<'_>, side: &Side, form: &Form) -> anyhow::Result<Option<Measured>> {
    if form.kind == Own && !side.is_weir() {
        return Ok(None);
    }
    for connection in 0..plan.connections {
        prepare(side, connection, preparation(form.there, connection, plan.turns))?;
    }
    let turn = |connection: usize, turn: usize| -> Turn {
        let words = (form.request)(&At { stream: &stream_of(connection), turn });
        Rc::new([single(side, &words, form.check)])
    };
    let measured = speed::measure(side, &side.load(plan.connections, plan.limit), &|index, at| {
        (at < plan.turns).then(|| turn(index, at))
    })?;
    remove(side, plan.connections, stream_of)?;
    Ok(Some(measured))
}

/// Deletes the streams of all connections.
pub(super) fn remove(
    side: &Side,
    connections: usize,
    stream_of: fn(usize) -> String,
) -> anyhow::Result<()> {
    let lines = (0..connections).map(|connection| format!("DEL {}", stream_of(connection)));
    prepare(side, 0, lines)
}

/// Measures the forms whose names begin with one of these prefixes, or all forms.
///
/// # Errors
/// A connection broke, or a reply was unexpected.
pub fn run(plan: &Plan<'_>, wanted: &[String]) -> anyhow::Result<Table> {
    let title = format!(
        "Every command at {} connections, {PAYLOAD_BYTES} B, medians of {} rounds",
        plan.connections, plan.rounds
    );
    let columns = [
        "command",
        "redis/s",
        "weir/s",
        "ratio",
        "redis p50 ms",
        "weir p50 ms",
        "weir p99 ms",
        "redis CPU us",
        "weir CPU us",
    ];
    let mut table = Table::new(title, &columns);
    let is_wanted = |form: &&Form| {
        let has = |word: &String| form.name.to_lowercase().starts_with(&word.to_lowercase());
        wanted.is_empty() || wanted.iter().any(has)
    };
    for form in FORMS.iter().filter(is_wanted) {
        let found = plan.medians(form.name, |side| measure(plan, side, form))?;
        table.rows.push(row(plan, form.name, &found));
    }
    Ok(table)
}

fn row(plan: &Plan<'_>, name: &str, found: &[Option<Measured>]) -> Vec<String> {
    let of = |is_weir: bool| {
        let at = plan.sides.iter().position(|side| side.is_weir() == is_weir)?;
        found.get(at).copied().flatten()
    };
    let redis = of(false);
    let weir = of(true);
    let per_second = |found: Option<Measured>| found.map(|it| it.per_second);
    let time = |found: Option<f64>| found.map_or_else(|| "-".to_owned(), ms);
    vec![
        name.to_owned(),
        rate(per_second(redis)),
        rate(per_second(weir)),
        ratio(per_second(weir), per_second(redis)),
        time(redis.map(|it| it.p50_ms)),
        time(weir.map(|it| it.p50_ms)),
        time(weir.map(|it| it.p99_ms)),
        rate(redis.map(|it| it.cpu_us)),
        rate(weir.map(|it| it.cpu_us)),
    ]
}
