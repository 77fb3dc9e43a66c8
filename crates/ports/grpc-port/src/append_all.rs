//! `AppendAll` and `AppendMulti`: entries for one stream or for several, all or none.

use port_common::checks;
use port_common::deadline::Deadline;
use port_common::failure::CallFailure;
use streams::Texts;
use streams::command::{AddAll, AddId, AddMulti, Command};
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
        let key = convert::key_with_bytes_twin(request.stream, request.stream_bytes)?;
        let producer = convert::numbered(producer, request.answered)?;
        let entries = entries(request.entries, self.entry_bytes_max)?;
        let producer = producer.map(|it| it.comparing(&entries, request.first_wins));
        let add =
            AddAll { key, last_id: request.last_id.map(convert::entry_id), producer, entries };
        Ok(v1::AppendAllResponse { ids: self.ids_of(Command::AddAll(add), deadline).await? })
    }

    pub(super) async fn add_multi(
        &self,
        request: v1::AppendMultiRequest,
        deadline: Option<Deadline>,
    ) -> Result<v1::AppendMultiResponse, CallFailure> {
        let producer = convert::producer(request.producer, request.request_id, AddId::Auto)?;
        let mut appends = Vec::new();
        for append in request.appends {
            let key = convert::key_with_bytes_twin(append.stream, append.stream_bytes)?;
            let entries = entries(append.entries, self.entry_bytes_max)?;
            let producer = producer.clone().map(|it| it.comparing(&entries, request.first_wins));
            appends.push(AddAll {
                key,
                last_id: append.last_id.map(convert::entry_id),
                producer,
                entries,
            });
        }
        let all_entries = Vec::from_iter(appends.iter().flat_map(|it| it.entries.clone()));
        checks::atomic(&all_entries, self.entry_bytes_max)?;
        let multi = AddMulti::new(appends)
            .map_err(|why| CallFailure::invalid("BAD_STREAMS", why.to_string()))?;
        Ok(v1::AppendMultiResponse { ids: self.ids_of(Command::AddMulti(multi), deadline).await? })
    }

    async fn ids_of(
        &self,
        append: Command,
        deadline: Option<Deadline>,
    ) -> Result<Vec<v1::EntryId>, CallFailure> {
        match self.backend.write(append, deadline).await? {
            Reply::Ids(ids) => Ok(ids.into_iter().map(convert::id_message).collect()),
            _ => Err(CallFailure::unexpected_reply("an atomic append")),
        }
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
