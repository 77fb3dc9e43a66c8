//! The table in which Weir stands beside Redis.

use super::appends::Appends;
use super::side::Wait;
use super::table::{ms, rate, ratio};
use super::{Measured, Plan, Side, Table, cycle, range};

/// What a load does on each connection.
#[derive(Clone, Copy)]
enum Work {
    Appends {
        pipeline: usize,
        payload_bytes: usize,
    },
    /// Pipelines of appends with `MAXLEN ~`, as most applications send them.
    TrimmingAppends,
    Cycle,
    Range,
}

/// A load.
struct Case {
    /// As a multiple of the plan's connections; 0 for a single one.
    connections: usize,
    work: Work,
}

const fn appends(pipeline: usize, payload_bytes: usize) -> Work {
    Work::Appends { pipeline, payload_bytes }
}

const CASES: [Case; 9] = [
    Case { connections: 0, work: appends(1, 100) },
    Case { connections: 1, work: appends(1, 100) },
    Case { connections: 4, work: appends(1, 100) },
    Case { connections: 4, work: appends(16, 100) },
    Case { connections: 4, work: Work::TrimmingAppends },
    Case { connections: 1, work: appends(1, 1024) },
    Case { connections: 0, work: Work::Cycle },
    Case { connections: 1, work: Work::Cycle },
    Case { connections: 1, work: Work::Range },
];

impl Case {
    fn connections(&self, plan: &Plan<'_>) -> usize {
        (self.connections * plan.connections).max(1)
    }

    fn name(&self, plan: &Plan<'_>) -> String {
        let connections = self.connections(plan);
        match self.work {
            Work::Appends { pipeline, payload_bytes } => {
                format!("{connections} x {pipeline}, {payload_bytes} B")
            }
            Work::TrimmingAppends => format!("{connections} x 16, MAXLEN ~"),
            Work::Cycle => format!("{connections} x 1, cycle"),
            Work::Range => format!("{connections} x 1, range of 100"),
        }
    }

    fn measure(&self, plan: &Plan<'_>, side: &Side) -> anyhow::Result<Option<Measured>> {
        let connections = self.connections(plan);
        let append = |pipeline, payload_bytes, id_and_options| {
            let streams = plan.streams;
            let appends = Appends { connections, pipeline, payload_bytes, streams, id_and_options };
            Ok(Some(appends.measure(side, &appends.load(side, plan.limit), |_| true)?.0))
        };
        match self.work {
            Work::Appends { pipeline, payload_bytes } => append(pipeline, payload_bytes, "*"),
            Work::TrimmingAppends => append(16, 100, "MAXLEN ~ 10000 *"),
            Work::Cycle => cycle::measure(plan, side, connections, 1),
            // A read waits for no replica, so one row of Redis is enough.
            Work::Range if side.wait == Some(Wait::Synced) => Ok(None),
            Work::Range => range::with_stream(std::slice::from_ref(side), || {
                range::measure(plan, side, "XRANGE", connections)
            }),
        }
    }
}

/// Measures the loads whose names contain one of `only`, or all. Redis is the plan's first side and Weir its last.
///
/// # Errors
/// A connection broke, or a reply was unexpected.
pub fn run(plan: &Plan<'_>, only: &[String]) -> anyhow::Result<Table> {
    let title =
        format!("Weir beside others, {} streams, medians of {} rounds", plan.streams, plan.rounds);
    let columns =
        ["load", "system", "promise", "per second", "ratio", "p50 ms", "p99 ms", "CPU us"];
    let mut table = Table::new(title, &columns);
    for case in CASES {
        let name = case.name(plan);
        if !only.is_empty() && !only.iter().any(|part| name.contains(part)) {
            continue;
        }
        let found = plan.medians(&name, |side| case.measure(plan, side))?;
        let redis = found.first().copied().flatten().filter(|_| found.len() > 1);
        for (side, found) in plan.sides.iter().zip(found) {
            let Some(found) = found else { continue };
            table.rows.push(vec![
                name.clone(),
                side.name.to_owned(),
                side.promise.to_owned(),
                rate(Some(found.per_second)),
                ratio(Some(found.per_second), redis.map(|it| it.per_second)),
                ms(found.p50_ms),
                ms(found.p99_ms),
                format!("{:.1}", found.cpu_us),
            ]);
        }
    }
    Ok(table)
}
