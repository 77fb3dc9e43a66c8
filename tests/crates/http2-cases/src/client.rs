//! A client of HTTP/2 that sends exactly the frames that it is told to, in bursts. RFC 9113 has their bytes.

use std::collections::BTreeSet;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RESET: u8 = 3;
const SETTINGS: u8 = 4;
const GO_AWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;

const END_STREAM: u8 = 1;
const ACK: u8 = 1;
const END_HEADERS: u8 = 4;

const CANCEL: u32 = 8;
const INITIAL_WINDOW_SIZE: [u8; 2] = [0, 4];

pub(crate) struct Client<S> {
    socket: S,
    /// The frames of the next burst.
    queued: Vec<u8>,
    request_next: u32,
    request_window_bytes: usize,
    answered: BTreeSet<u32>,
    reset: BTreeSet<u32>,
}

impl<S> Client<S> {
    /// Queues the headers of a request, and returns its number.
    pub(crate) fn begin(&mut self, path: &str) -> u32 {
        let fields = [
            (":method", "POST"),
            (":scheme", "http"),
            (":authority", "localhost"),
            (":path", path),
            ("content-type", "application/grpc"),
        ];
        let text = |text: &str| [&[text.len() as u8], text.as_bytes()].concat();
        // Literal fields, which need no table.
        let block = fields.map(|(name, value)| [vec![0], text(name), text(value)].concat());
        let request = self.request_next;
        self.request_next += 2;
        self.queue(HEADERS, END_HEADERS, request, &block.concat());
        request
    }

    pub(crate) fn send(&mut self, request: u32, data: &[u8]) {
        self.queue(DATA, 0, request, data);
    }

    pub(crate) fn end_with(&mut self, request: u32, data: &[u8]) {
        self.queue(DATA, END_STREAM, request, data);
    }

    pub(crate) fn cancel(&mut self, request: u32) {
        self.queue(RESET, 0, request, &CANCEL.to_be_bytes());
    }

    pub(crate) fn request_window_bytes(&self) -> usize {
        self.request_window_bytes
    }

    pub(crate) fn was_reset(&self, request: u32) -> bool {
        self.reset.contains(&request)
    }

    fn queue(&mut self, kind: u8, flags: u8, request: u32, payload: &[u8]) {
        let length = (payload.len() as u32).to_be_bytes();
        self.queued
            .extend([&length[1..], &[kind, flags], &request.to_be_bytes(), payload].concat());
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Client<S> {
    /// Returns once the port has opened the connection's window.
    pub(crate) async fn open(socket: S) -> Self {
        let mut client = Self {
            socket,
            queued: PREFACE.to_vec(),
            request_next: 1,
            request_window_bytes: 0,
            answered: BTreeSet::new(),
            reset: BTreeSet::new(),
        };
        client.queue(SETTINGS, 0, 0, &[]);
        client.flush().await;
        while client.receive().await != WINDOW_UPDATE {}
        client
    }

    /// Sends the burst, and waits until the responses to these requests have begun.
    pub(crate) async fn expect_responses(&mut self, requests: &[u32]) {
        self.flush().await;
        for request in requests {
            while !self.answered.contains(request) {
                assert!(!self.was_reset(*request), "the port has reset the request {request}");
                self.receive().await;
            }
        }
    }

    async fn flush(&mut self) {
        self.socket.write_all(&std::mem::take(&mut self.queued)).await.unwrap();
    }

    /// Reads one frame, and returns its kind.
    async fn receive(&mut self) -> u8 {
        let mut head = [0; 9];
        self.socket.read_exact(&mut head).await.unwrap();
        let [high, middle, low, kind, flags, request @ ..] = head;
        let mut payload = vec![0; u32::from_be_bytes([0, high, middle, low]) as usize];
        self.socket.read_exact(&mut payload).await.unwrap();
        assert!(
            kind != GO_AWAY,
            "the port has closed the connection: {}",
            payload[4..].escape_ascii()
        );
        match kind {
            HEADERS => drop(self.answered.insert(u32::from_be_bytes(request))),
            RESET => drop(self.reset.insert(u32::from_be_bytes(request))),
            SETTINGS if flags != ACK => {
                let mut settings = payload.as_chunks::<6>().0.iter();
                let [_, _, window @ ..] =
                    settings.find(|it| it[..2] == INITIAL_WINDOW_SIZE).unwrap();
                self.request_window_bytes = u32::from_be_bytes(*window) as usize;
                self.queue(SETTINGS, ACK, 0, &[]);
            }
            _ => {}
        }
        kind
    }
}
