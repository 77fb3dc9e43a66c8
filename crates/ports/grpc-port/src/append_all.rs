//! `AppendAll`: several entries for one stream, all or none.

use port_common::checks;
use port_common::deadline::Deadline;
use port_common::failure::CallFailure;
use streams::Texts;
use streams::command::{AddAll, AddId, Command};
use streams::reply::Reply;
use weir_proto::v1;

use super::convert;
use super::streams::StreamsService;

impl StreamsService {
    pub(super) async fn add_all(
        &self,
        request: v1::AppendAllRequest,
        deadline: Option<Deadline>,
    ) -> Result<v1::AppendAllResponse, CallFailure> {
        let producer = convert::producer(request.producer, request.request_id, AddId::Auto)?;
        let add = AddAll {
            key: convert::key_with_bytes_twin(request.stream, request.stream_bytes)?,
            last_id: request.last_id.map(convert::entry_id),
            producer: convert::numbered(producer, request.answered, self.backend.shards.format())?,
            entries: entries(request.entries, self.entry_bytes_max)?,
        };
        let Reply::Ids(ids) = self.backend.write(Command::AddAll(add), deadline).await? else {
            return Err(CallFailure::unexpected_reply("an atomic append"));
        };
        Ok(v1::AppendAllResponse { ids: ids.into_iter().map(convert::id_message).collect() })
    }
}

/// Fails unless all entries are valid. The error names the first invalid one, counted from 1.
fn entries(messages: Vec<v1::NewEntry>, entry_bytes_max: usize) -> Result<Vec<Texts>, CallFailure> {
    let mut entries = Vec::new();
    for (entry, number) in messages.into_iter().zip(1..) {
        let placed = |failure: CallFailure| {
            CallFailure::invalid(failure.reason(), format!("entry {number}: {}", failure.message()))
        };
        let fields = convert::fields(entry.fields, entry.fields_text, entry_bytes_max);
        entries.push(fields.map_err(placed)?);
    }
    checks::atomic(&entries, entry_bytes_max)?;
    Ok(entries)
}
