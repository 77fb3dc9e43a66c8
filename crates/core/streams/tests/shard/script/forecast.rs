//! Script lines of a forecast.

use streams::forecast::{Assumption, Forecast};
use streams::query::Query;

use super::{Request, Words, text};

impl Words {
    /// `forecast key`, and then `unchanged`, `own limits`, `defaults prefix limits`, `without prefix`, or
    /// `policy group [keepoutcomes ms] [startwithin ms] [noprotect]`.
    pub(super) fn forecast(&mut self) -> Request {
        let key = self.bytes();
        let assumption = match self.word().as_str() {
            "own" => Assumption::Retention(self.limits_kept()),
            "defaults" => Assumption::Defaults(self.prefix_defaults()),
            "without" => Assumption::NoDefaults(self.bytes()),
            "policy" => Assumption::Policy {
                group: self.bytes(),
                keep_outcomes_ms: self.after("keepoutcomes", Self::number),
                start_within_ms: self.after("startwithin", Self::number),
                protects: self.after("noprotect", |_| ()).is_none(),
            },
            _ => Assumption::Unchanged,
        };
        Request::Query(Query::Forecast { key, assumption: assumption.into() })
    }
}

pub(super) fn shown(forecast: &Forecast) -> String {
    let Forecast { entries_count, outcomes_count, idleness, .. } = forecast;
    let prefix =
        forecast.defaults.as_ref().map_or("none".to_owned(), |it| text(&it.prefix).to_string());
    let late = if forecast.late_count > 0 {
        format!(" late {}", forecast.late_count)
    } else {
        String::new()
    };
    format!("entries {entries_count} outcomes {outcomes_count}{late} prefix {prefix} {idleness:?}")
}
