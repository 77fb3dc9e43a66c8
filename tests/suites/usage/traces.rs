//! The spans of the Rust library, as OpenTelemetry's SDK exports them.

use std::sync::mpsc;
use std::time::Duration;

use opentelemetry::context::FutureExt;
use opentelemetry::trace::{Status, TraceContextExt, Tracer};
use opentelemetry::{Context, global};
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::trace::{SdkTracerProvider, SpanData, SpanExporter};
use tests::grpc::{self, block_on};
use tokio::sync::Notify;
use weir_client::{Append, Declaration, Verdict};

use crate::one_node;

#[derive(Debug)]
struct Exporter(mpsc::Sender<Vec<SpanData>>);

impl SpanExporter for Exporter {
    async fn export(&self, spans: Vec<SpanData>) -> OTelSdkResult {
        self.0.send(spans).unwrap();
        Ok(())
    }
}

#[test]
fn one_trace_leads_from_a_request_through_each_delivery_into_the_handler() {
    let (sender, exported) = mpsc::channel();
    global::set_tracer_provider(
        SdkTracerProvider::builder().with_simple_exporter(Exporter(sender)).build(),
    );
    let cluster = one_node();
    block_on(async {
        let client = grpc::builder([cluster.nodes[0].grpc()]).tracing().build().unwrap();
        let group = client.group("traced", "g");
        drop(group.declare(Declaration::default()).await.unwrap());
        let request = Context::new().with_span(global::tracer("test").start("request"));
        client.append(Append::to("traced").field("f", "v")).with_context(request).await.unwrap();

        let stop = Notify::new();
        let handler = |_, deliveries| {
            if deliveries == 2 {
                stop.notify_one();
            }
            async move {
                match deliveries {
                    1 => Verdict::RetryAfter(Duration::ZERO),
                    _ => global::tracer("test").in_span("query", |_| Verdict::Ack),
                }
            }
        };
        group.worker().run(handler, stop.notified()).await.unwrap();
    });
    let spans = Vec::from_iter(exported.try_iter().flatten());
    let name_of =
        |id| spans.iter().find(|it| it.span_context.span_id() == id).map_or("", |it| &it.name);
    let tree =
        spans.iter().map(|it| (&*it.name, name_of(it.parent_span_id), it.status == Status::Unset));
    let expected = [
        ("send traced", "request", true),
        ("request", "", true),
        ("process traced", "send traced", false),
        ("query", "process traced", true),
        ("process traced", "send traced", true),
    ];
    assert_eq!(Vec::from_iter(tree), expected);
}
