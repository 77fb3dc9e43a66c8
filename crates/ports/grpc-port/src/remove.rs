//! `TrimStream`, `DeleteEntries`, `DeleteStream`, `ExpireStream` and `SetRetention`.

use port_common::checks;
use port_common::deadline::Deadline;
use port_common::failure::CallFailure;
use streams::command::{Command, Keep, StreamCommand};
use streams::policy::Retention;
use weir_proto::v1;

use super::convert;
use super::streams::StreamsService;

impl StreamsService {
    pub(super) async fn trim(
        &self,
        request: v1::TrimStreamRequest,
        deadline: Option<Deadline>,
    ) -> Result<v1::TrimStreamResponse, CallFailure> {
        let key = convert::key_with_bytes_twin(request.stream, request.stream_bytes)?;
        let trim = convert::trim(request.trim.unwrap_or_default())?;
        // Such a bound would empty a stream whose ids are times. The last id is read only then.
        if let Keep::From(first) = trim.keep
            && let Err(slip) = checks::time_ms("`from`", first.ms)
            && checks::UNIX_MS.contains(&self.backend.last_id(&key).await?.ms)
        {
            return Err(slip);
        }
        let removed = self
            .backend
            .count(Command::Stream(StreamCommand::Trim { key, trim }), deadline)
            .await?;
        Ok(v1::TrimStreamResponse { removed })
    }

    pub(super) async fn remove_entries(
        &self,
        request: v1::DeleteEntriesRequest,
        deadline: Option<Deadline>,
    ) -> Result<v1::DeleteEntriesResponse, CallFailure> {
        let key = convert::key_with_bytes_twin(request.stream, request.stream_bytes)?;
        let ids = request.ids.into_iter().map(convert::entry_id).collect();
        let removed = self
            .backend
            .count(
                Command::Stream(StreamCommand::DeleteEntries { key, ids, references: None }),
                deadline,
            )
            .await?;
        Ok(v1::DeleteEntriesResponse { removed })
    }

    pub(super) async fn remove_stream(
        &self,
        request: v1::DeleteStreamRequest,
        deadline: Option<Deadline>,
    ) -> Result<v1::DeleteStreamResponse, CallFailure> {
        let key = convert::key_with_bytes_twin(request.stream, request.stream_bytes)?;
        Ok(v1::DeleteStreamResponse { existed: self.backend.delete_stream(key, deadline).await? })
    }

    pub(super) async fn expire(
        &self,
        request: v1::ExpireStreamRequest,
        deadline: Option<Deadline>,
    ) -> Result<v1::ExpireStreamResponse, CallFailure> {
        let key = convert::key_with_bytes_twin(request.stream, request.stream_bytes)?;
        self.backend.expire_stream(key, request.ttl_ms, deadline).await?;
        Ok(v1::ExpireStreamResponse {})
    }

    pub(super) async fn retain(
        &self,
        request: v1::SetRetentionRequest,
        deadline: Option<Deadline>,
    ) -> Result<v1::SetRetentionResponse, CallFailure> {
        let key = convert::key_with_bytes_twin(request.stream, request.stream_bytes)?;
        let changes = convert::retention(request.retention.unwrap_or_default());
        if changes == Retention::default() {
            return Err(CallFailure::invalid(
                "NO_RETENTION",
                "`retention` sets no limit; 0 removes one",
            ));
        }
        let command = Command::Stream(StreamCommand::Configure {
            key,
            retention: Some(changes),
            duration_ms: None,
            ids_max: None,
        });
        self.backend.write(command, deadline).await?;
        Ok(v1::SetRetentionResponse {})
    }
}
