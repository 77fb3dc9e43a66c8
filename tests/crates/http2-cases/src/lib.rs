//! The cases of HTTP/2 that both ports must pass: the trouble of one request ends or blocks only that one.
//!
//! The port must run on the test's own thread. It then finds all frames of a burst at once, as a node does after a pause.

#![expect(clippy::unwrap_used, reason = "in a test it is an assertion")]

mod client;

use tokio::io::{AsyncRead, AsyncWrite};

use client::Client;

/// Two requests with the method POST. Both accept empty gRPC messages as their bodies.
#[derive(Clone, Copy, Debug)]
pub struct Paths {
    /// Its response begins at once, and doesn't end.
    pub lasting: &'static str,
    /// Its response comes when its body has ended.
    pub quick: &'static str,
}

/// An empty gRPC message.
const MESSAGE: [u8; 5] = [0; 5];

/// Runs each case on a connection of its own, beside a lasting request. Panics if the port ends either.
pub async fn run_all<S: AsyncRead + AsyncWrite + Unpin>(
    connect: impl AsyncFn() -> S,
    paths: Paths,
) {
    let cases = [cancelled_requests, small_frames, small_frames_beside_requests, a_full_window];
    for case in cases {
        let mut client = Client::open(connect().await).await;
        let lasting = client.begin(paths.lasting);
        client.expect_responses(&[lasting]).await;
        let mut expected = case(&mut client, paths);
        expected.push(quick_request(&mut client, paths));
        client.expect_responses(&expected).await;
        assert!(!client.was_reset(lasting));
    }
}

fn quick_request<S>(client: &mut Client<S>, paths: Paths) -> u32 {
    let request = client.begin(paths.quick);
    client.end_with(request, &MESSAGE);
    request
}

// Each case queues a burst of frames, and returns the requests that must be answered.

fn cancelled_requests<S>(client: &mut Client<S>, paths: Paths) -> Vec<u32> {
    for _ in 0..900 {
        let request = client.begin(paths.quick);
        client.cancel(request);
    }
    Vec::new()
}

fn small_frames<S>(client: &mut Client<S>, paths: Paths) -> Vec<u32> {
    let request = client.begin(paths.lasting);
    for byte in MESSAGE.repeat(8000) {
        client.send(request, &[byte]);
    }
    vec![request]
}

fn small_frames_beside_requests<S>(client: &mut Client<S>, paths: Paths) -> Vec<u32> {
    let request = client.begin(paths.lasting);
    let thousand_and_a_request = |_| {
        (0..1000).for_each(|_| client.send(request, &MESSAGE));
        quick_request(client, paths)
    };
    (0..25).map(thousand_and_a_request).collect()
}

/// The next request has a body, too, and must not need the window that this one has taken.
fn a_full_window<S>(client: &mut Client<S>, paths: Paths) -> Vec<u32> {
    let request = client.begin(paths.lasting);
    for frame in vec![0; client.request_window_bytes()].chunks(16_000) {
        client.send(request, frame);
    }
    vec![request]
}
