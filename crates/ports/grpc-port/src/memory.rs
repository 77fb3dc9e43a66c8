//! Counts the messages of a call against the node's memory for clients: requests while they arrive, and responses
//! until they are written.
//!
//! A request can't wait for memory. Its bytes would fill the window of its connection, and stop the calls that
//! hold the memory.

use axum::body::Body;
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use futures::StreamExt;
use port_common::failure::CallFailure;
use port_common::sending::Sending;
use shard_api::ClientMemory;
use shard_api::client_memory::{Purpose, Reservation};
use tonic::Status;

use super::framing::{BodySlot, HEADER_BYTES};
use super::methods::{Method, Service};

/// The node's memory, and the largest request that tonic accepts.
#[derive(Clone)]
pub(super) struct Limits {
    pub(super) memory: ClientMemory,
    pub(super) message_bytes_max: usize,
}

pub(super) async fn count(
    State(limits): State<Limits>,
    mut request: Request,
    next: Next,
) -> Response {
    // Backups have limits of their own, and may pause for long.
    let is_counted = Method::of(&request).service != Service::Cluster;
    let Some(sending) = request.extensions().get::<Sending>().filter(|_| is_counted).cloned()
    else {
        return next.run(request).await;
    };
    let slot = BodySlot::default();
    request.extensions_mut().insert(slot.clone());
    let response = next.run(request.map(|body| reserving(body, &limits))).await;
    response.map(|body| Body::new(sending.counted(slot.take().unwrap_or(body), &limits.memory)))
}

/// Reserves each message of a request when its header arrives. Reading fails if there is no room.
fn reserving(body: Body, limits: &Limits) -> Body {
    let mut arriving = Arriving {
        header: Vec::new(),
        missing_bytes: 0,
        message_bytes_max: limits.message_bytes_max,
        reservation: limits.memory.charge(0),
    };
    Body::from_stream(body.into_data_stream().map(move |data| {
        let data = data?;
        arriving.pass(&data).map_err(|failure| axum::Error::new(Status::from(failure)))?;
        Ok::<_, axum::Error>(data)
    }))
}

/// The message of a request that is arriving.
struct Arriving {
    header: Vec<u8>,
    /// What is missing of the message behind its header.
    missing_bytes: usize,
    message_bytes_max: usize,
    reservation: Reservation,
}

impl Arriving {
    fn pass(&mut self, mut data: &[u8]) -> Result<(), CallFailure> {
        while data.len() >= self.missing_bytes {
            data = &data[std::mem::take(&mut self.missing_bytes)..];
            self.reservation.set(0);
            let (of_header, rest) = data.split_at(data.len().min(HEADER_BYTES - self.header.len()));
            self.header.extend_from_slice(of_header);
            let Ok([_, length @ ..]) = <[u8; HEADER_BYTES]>::try_from(&self.header[..]) else {
                return Ok(());
            };
            self.header.clear();
            self.missing_bytes = u32::from_be_bytes(length) as usize;
            if !self
                .reservation
                .try_grow_to(self.missing_bytes.min(self.message_bytes_max), Purpose::Request)
            {
                return Err(CallFailure::no_request_memory());
            }
            data = rest;
        }
        self.missing_bytes -= data.len();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use tonic_types::StatusExt;

    use super::*;

    #[tokio::test]
    async fn incomplete_messages_above_the_limit_are_refused_until_others_are_complete() {
        let limits = Limits { memory: ClientMemory::new(4 << 20), message_bytes_max: 4 << 20 };
        // An empty message, and one of 1 MiB whose header is divided.
        let pieces = [vec![0; 7], vec![16, 0, 0], vec![1; 1 << 20]].map(Ok::<_, Status>);
        let call = || {
            reserving(Body::from_stream(futures::stream::iter(pieces.clone())), &limits)
                .into_data_stream()
                .skip(1)
        };
        let mut first = call();
        first.next().await.unwrap().unwrap();
        let refused = Status::from_error(call().next().await.unwrap().unwrap_err().into());
        let info = refused.get_details_error_info().unwrap();
        assert_eq!(info.reason, "OVERLOADED");
        assert_eq!(info.metadata["outcome"], "NONE");
        first.next().await.unwrap().unwrap();
        call().next().await.unwrap().unwrap();
    }
}
