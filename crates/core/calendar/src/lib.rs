//! Cron expressions and time zones for scheduled entries. The client ports validate them, and a shard's
//! leader computes their times. The state machine's `apply` never calls this crate, because the table of
//! time zones may differ between versions of Weir.

use croner::parser::{CronParser, FixedTimeRule, Year};
use jiff::Timestamp;
use jiff::tz::TimeZoneDatabase;
use streams::limits::CRON_BYTES_MAX;
use streams::schedule::Cron;

const ZONE_DEFAULT: &str = "UTC";

/// A moment in 2020. A cron expression has no year, so one that matches after this moment matches again and
/// again.
const PROBE_MS: u64 = 1_600_000_000_000;

/// Why a cron expression or its time zone is refused. The client must correct its request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CronError {
    #[error("a cron expression and its zone may have at most {CRON_BYTES_MAX} bytes")]
    TooLong,
    #[error(
        "invalid cron expression ({0}); write '[second] minute hour day month weekday' as one \
         argument, such as '30 8 * * MON-FRI'"
    )]
    Expression(String),
    #[error("unknown time zone {0:?}; use an IANA name such as Europe/Berlin")]
    Zone(String),
    #[error("the cron expression matches no date")]
    Never,
}

/// Validates a client's cron expression and time zone. The zone is UTC unless one is given.
pub fn cron(expression: &str, zone: Option<&str>) -> Result<Cron, CronError> {
    let zone = zone.unwrap_or(ZONE_DEFAULT);
    if expression.len() + zone.len() > CRON_BYTES_MAX {
        return Err(CronError::TooLong);
    }
    let expression = Vec::from_iter(expression.split_whitespace()).join(" ");
    let cron = Cron { expression, zone: zone.to_owned() };
    next_ms(&cron, PROBE_MS)?;
    Ok(cron)
}

/// The first Unix time after `after_ms` at which the expression matches.
pub fn next_ms(cron: &Cron, after_ms: u64) -> Result<u64, CronError> {
    // Around a change of the clocks, `NoWildcard` treats `30 2,14 * * *` as crontab does.
    let parser = CronParser::builder()
        .year(Year::Disallowed)
        .fixed_time_rule(FixedTimeRule::NoWildcard)
        .sloppy_ranges(true)
        .dom_and_dow(needs_both_days(&cron.expression))
        .build();
    let pattern =
        parser.parse(&cron.expression).map_err(|error| CronError::Expression(error.to_string()))?;
    let zone = TimeZoneDatabase::bundled()
        .get(&cron.zone)
        .map_err(|_| CronError::Zone(cron.zone.clone()))?;
    let after =
        Timestamp::from_second((after_ms / 1000).cast_signed()).map_err(|_| CronError::Never)?;
    let next = pattern
        .find_next_occurrence(&after.to_zoned_datetime(zone), false)
        .map_err(|_| CronError::Never)?;
    u64::try_from(next.timestamp().as_millisecond()).map_err(|_| CronError::Never)
}

/// As in crontab, a date must match both the day and the weekday if one of the two fields begins with `*`,
/// even as `*/2`. Otherwise either is enough.
fn needs_both_days(expression: &str) -> bool {
    let mut fields = expression.split_whitespace().rev();
    let weekday = fields.next();
    let day = fields.nth(1);
    weekday.into_iter().chain(day).any(|field| field.starts_with('*'))
}

#[cfg(test)]
mod tests {
    use base::{Entropy, SeededEntropy};

    use super::*;

    /// The next two times in Berlin, in UTC.
    fn times(expression: &str, after: &str) -> [String; 2] {
        let cron = cron(expression, Some("Europe/Berlin")).unwrap();
        let mut ms = after.parse::<Timestamp>().unwrap().as_millisecond().cast_unsigned();
        [(); 2].map(|()| {
            ms = next_ms(&cron, ms).unwrap();
            Timestamp::from_millisecond(ms.cast_signed()).unwrap().to_string()
        })
    }

    #[test]
    fn a_daily_time_comes_once_on_the_days_on_which_the_clocks_change() {
        assert_eq!(
            times("30 2 * * *", "2026-03-28T12:00Z"),
            ["2026-03-29T01:00:00Z", "2026-03-30T00:30:00Z"]
        );
        assert_eq!(
            times("30 2 * * *", "2026-10-24T12:00Z"),
            ["2026-10-25T00:30:00Z", "2026-10-26T01:30:00Z"]
        );
        // As a service that starts in the repeated hour sees it.
        assert_eq!(times("30 2 * * *", "2026-10-25T01:10Z")[0], "2026-10-26T01:30:00Z");
    }

    #[test]
    fn an_hourly_time_comes_in_both_passes_of_a_repeated_hour() {
        assert_eq!(
            times("30 * * * *", "2026-10-25T00:00:00.999Z"),
            ["2026-10-25T00:30:00Z", "2026-10-25T01:30:00Z"]
        );
    }

    #[test]
    fn a_day_field_that_begins_with_a_star_must_match_together_with_the_other() {
        let days =
            |expression| times(expression, "2026-03-01T12:00Z").map(|it| it[..10].to_owned());
        assert_eq!(days("0 12 1-7 * */7"), ["2026-04-05", "2026-05-03"], "first Sundays");
        assert_eq!(days("0 0 12 */2 * MON"), ["2026-03-09", "2026-03-23"], "odd Mondays");
        assert_eq!(days("0 12 3 * MON"), ["2026-03-02", "2026-03-03"], "either");
    }

    #[test]
    fn what_would_never_be_due_is_refused() {
        assert_eq!(cron("0 0 30 2 *", None), Err(CronError::Never));
        assert_eq!(cron("@daily", Some("Berlin")), Err(CronError::Zone("Berlin".into())));
        for wrong in ["", "0", "61 * * * *", "0 0 0 1 1 * 2030", "@reboot"] {
            assert!(matches!(cron(wrong, None), Err(CronError::Expression(_))), "{wrong}");
        }
    }

    /// A panic would end a shard's leader.
    #[test]
    fn random_expressions_are_refused_or_have_a_later_time() {
        let pieces =
            Vec::from_iter("0 1 5 7 31 59 255 65536 * ? , - / # + L W MON DEC é".split(' '));
        let zones = ["UTC", "America/Nuuk", "Australia/Lord_Howe", "Pacific/Apia"];
        let random = SeededEntropy::new(1);
        let any = |all: &[&'static str]| all[random.below(all.len() as u64) as usize];
        let field = |_| match random.below(10) {
            count @ 1..5 => (0..count).map(|_| any(&pieces)).collect(),
            _ => "*".to_owned(),
        };
        let mut accepted = 0;
        for _ in 0..test_size::of(3000, 300_000) {
            let expression = Vec::from_iter((0..5 + random.below(2)).map(field)).join(" ");
            let Ok(cron) = cron(&expression, Some(any(&zones))) else { continue };
            let after_ms = PROBE_MS + random.below(PROBE_MS);
            assert!(next_ms(&cron, after_ms).is_ok_and(|ms| ms > after_ms), "{cron:?} {after_ms}");
            accepted += 1;
        }
        assert!(accepted > 100, "{accepted}");
    }
}
