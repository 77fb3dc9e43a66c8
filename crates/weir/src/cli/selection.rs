//! The arguments that select entries or jobs, and those that name a job by its request.

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use weir_client::{EntryId, JobName};

use super::values::{last_position, position};

#[derive(Args, Debug)]
pub(crate) struct Selection {
    /// Only the entries with exactly the field NAME=VALUE, or with any field NAME.
    #[arg(long, value_name = "FIELD", value_parser = NonEmptyStringValueParser::new())]
    having: Option<String>,

    /// Only the entries that contain this text anywhere, ignoring ASCII case, or that have the field NAME=VALUE.
    #[arg(long = "where", value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    filter: Option<String>,

    /// Only the entries from here on: an id, an age such as 2h, or a time as for `weir read --from`.
    #[arg(long, value_name = "ID", value_parser = |text: &str| position(text, 0))]
    from: Option<EntryId>,

    /// Only the entries up to here, inclusive.
    #[arg(long, value_name = "ID", value_parser = last_position)]
    to: Option<EntryId>,
}

#[derive(Args, Clone, Debug)]
#[group(skip)]
pub(crate) struct Request {
    /// The id that a producer has given the request to append or schedule the job.
    #[arg(long, value_name = "ID", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) request_id: Option<String>,

    /// The producer of --request-id.
    #[arg(long, value_name = "NAME", default_value = "app", requires = "request_id")]
    pub(crate) producer: String,
}

impl Selection {
    /// The ids of its arguments, for the groups of a command.
    pub(crate) const ARGS: [&str; 4] = ["having", "filter", "from", "to"];

    pub(crate) fn with_state(&self, state: Option<&String>) -> weir_client::Selection {
        use weir_client::Selection;
        let ids = self.from.unwrap_or(EntryId::MIN)..=self.to.unwrap_or(EntryId::MAX);
        let selection = state.into_iter().fold(Selection::default().within(ids), Selection::state);
        let selection = self.filter.iter().fold(selection, Selection::containing);
        self.having.iter().fold(selection, Selection::having)
    }
}

impl Request {
    /// The jobs that a command names: by `ids`, or by this request.
    pub(crate) fn or_ids(&self, ids: &[EntryId]) -> Vec<JobName> {
        let request = self.request_id.iter().map(|id| JobName::request(&self.producer, id));
        ids.iter().copied().map(JobName::Id).chain(request).collect()
    }
}
