//! Spans after OpenTelemetry's conventions for messaging. `docs/guides/traces.md` describes them.

use opentelemetry::context::FutureExt;
use opentelemetry::trace::{
    Link, SpanBuilder, SpanContext, SpanId, SpanKind, Status, TraceContextExt, TraceFlags, TraceId,
};
use opentelemetry::{Context, KeyValue, global};

use crate::entry::Fields;
use crate::{Entry, Error, Verdict};

/// The member of `tracestate` that marks the entries of a recurring schedule. Their trace would never end.
const LINK_ONLY: (&str, &str) = ("weir", "link");

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Tracing {
    pub(crate) is_on: bool,
}

/// Holds the context with the span, if tracing is on.
pub(crate) struct Span(Option<Context>);

impl Tracing {
    /// Begins the span of a write, and adds its context to the entries.
    pub(crate) fn sending<'a>(
        self,
        stream: &[u8],
        entries: impl IntoIterator<Item = &'a mut Fields>,
    ) -> Span {
        Span(self.is_on.then(|| {
            let context = begin_send(stream);
            entries.into_iter().for_each(|fields| add_context(fields, &context, None));
            context
        }))
    }

    pub(crate) fn sending_repeatedly(self, stream: &[u8], fields: &mut Fields) -> Span {
        Span(
            self.is_on
                .then(|| begin_send(stream))
                .inspect(|context| add_context(fields, context, Some(LINK_ONLY))),
        )
    }

    pub(crate) fn processing(
        self,
        stream: &[u8],
        group: &[u8],
        entry: &Entry,
        deliveries: u64,
    ) -> Span {
        Span(self.is_on.then(|| {
            let (key, value) = LINK_ONLY;
            let parent = sender_of(entry).filter(|it| it.trace_state().get(key) != Some(value));
            let attributes = vec![
                KeyValue::new("messaging.message.id", entry.id.to_string()),
                KeyValue::new("messaging.weir.delivery_count", deliveries.cast_signed()),
            ];
            begin_process(stream, group, [entry].into_iter(), parent, attributes)
        }))
    }

    pub(crate) fn processing_batch<'a>(
        self,
        stream: &[u8],
        group: &[u8],
        entries: impl ExactSizeIterator<Item = &'a Entry>,
    ) -> Span {
        let count = KeyValue::new("messaging.batch.message_count", entries.len() as i64);
        Span(self.is_on.then(|| begin_process(stream, group, entries, None, vec![count])))
    }
}

impl Span {
    pub(crate) fn end<T>(self, result: Result<T, Error>) -> Result<T, Error> {
        if let (Some(context), Err(error)) = (self.0, &result) {
            context.span().set_status(Status::error(error.to_string()));
        }
        result
    }

    /// Runs a handler with the span as the current one.
    pub(crate) async fn around(self, handler: impl Future<Output = Verdict>) -> Verdict {
        let Some(context) = self.0 else { return handler.await };
        let verdict = handler.with_context(context.clone()).await;
        if !verdict.is_success() && !matches!(verdict, Verdict::Release | Verdict::ReleaseAfter(_))
        {
            context.span().set_status(Status::error(format!("{verdict:?}")));
        }
        context.span().end();
        verdict
    }
}

fn begin_send(stream: &[u8]) -> Context {
    begin(described("send", stream, Vec::new()).with_kind(SpanKind::Producer), &Context::current())
}

fn begin_process<'a>(
    stream: &[u8],
    group: &[u8],
    entries: impl Iterator<Item = &'a Entry>,
    parent: Option<SpanContext>,
    mut attributes: Vec<KeyValue>,
) -> Context {
    attributes.push(KeyValue::new(
        "messaging.consumer.group.name",
        String::from_utf8_lossy(group).into_owned(),
    ));
    let links = entries.filter_map(sender_of).map(Link::with_context).collect();
    let parent = parent.map(|it| Context::new().with_remote_span_context(it)).unwrap_or_default();
    begin(
        described("process", stream, attributes).with_kind(SpanKind::Consumer).with_links(links),
        &parent,
    )
}

fn described(operation: &'static str, stream: &[u8], mut attributes: Vec<KeyValue>) -> SpanBuilder {
    let stream = String::from_utf8_lossy(stream);
    attributes.extend([
        KeyValue::new("messaging.system", "weir"),
        KeyValue::new("messaging.operation.name", operation),
        KeyValue::new("messaging.operation.type", operation),
        KeyValue::new("messaging.destination.name", stream.to_string()),
    ]);
    SpanBuilder::from_name(format!("{operation} {stream}")).with_attributes(attributes)
}

fn begin(span: SpanBuilder, parent: &Context) -> Context {
    parent.with_span(span.start_with_context(&global::tracer("weir"), parent))
}

/// Always in W3C's form, whatever propagator the program has, since a worker in another language must read it.
fn add_context(fields: &mut Fields, context: &Context, mark: Option<(&str, &str)>) {
    let span = context.span();
    let sender = span.span_context();
    if !sender.is_valid()
        || fields.is_empty()
        || fields.iter().any(|(name, _)| name == "traceparent")
    {
        return;
    }
    let parent =
        format!("00-{}-{}-{:02x}", sender.trace_id(), sender.span_id(), sender.trace_flags());
    fields.push(("traceparent".into(), parent.into()));
    let marked = mark.and_then(|(key, value)| sender.trace_state().insert(key, value).ok());
    let state = marked.as_ref().unwrap_or(sender.trace_state()).header();
    if !state.is_empty() {
        fields.push(("tracestate".into(), state.into()));
    }
}

fn sender_of(entry: &Entry) -> Option<SpanContext> {
    let text = |name| str::from_utf8(entry.value(name)?).ok();
    let mut parts = text("traceparent")?.split('-').skip(1);
    let trace = TraceId::from_hex(parts.next()?).ok()?;
    let span = SpanId::from_hex(parts.next()?).ok()?;
    let flags = TraceFlags::new(u8::from_str_radix(parts.next()?, 16).ok()?);
    let state = text("tracestate").and_then(|it| it.parse().ok()).unwrap_or_default();
    Some(SpanContext::new(trace, span, flags, true, state)).filter(SpanContext::is_valid)
}
