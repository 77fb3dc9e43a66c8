// The spans that OpenTelemetry's SDK gets, with its instrumentation of gRPC switched on.

const assert = require("node:assert/strict");
const { test } = require("node:test");
const { setImmediate: nextTurn } = require("node:timers/promises");
const { SpanStatusCode, trace } = require("@opentelemetry/api");
const { GrpcInstrumentation } = require("@opentelemetry/instrumentation-grpc");
const { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } = require("@opentelemetry/sdk-trace-node");

const exporter = new InMemorySpanExporter();
new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).register();
// It must be there before grpc-js is loaded.
new GrpcInstrumentation().enable();
const { Client, Reject, Retry } = require("weir-client");
const { temporaryServer, workUntilEmpty } = require("weir-client/testing");

const tracer = trace.getTracer("test");

/** @typedef {import("@opentelemetry/sdk-trace-node").ReadableSpan} Span */
/** @type {(name: string) => Span[]} */
const spans = (name) => exporter.getFinishedSpans().filter((it) => it.name.includes(name));
/** @type {(span: Span) => string} */
const idOf = (span) => span.spanContext().spanId;

test("one trace survives a delay, a retry and a redrive, and batches and recurring schedules only link", async (t) => {
  const client = new Client({ nodes: (await temporaryServer(t)).grpc, tracing: true });
  const group = await client.group("jobs", "g").declare();
  await client.schedule("recurring", { n: 1 }, { name: "often", everyMs: 1000 });
  await tracer.startActiveSpan("request", (span) => client.schedule("jobs", { n: 1 }, { delayMs: 10 }).then(() => span.end()));
  let stop = new AbortController();
  const fail = (job) => {
    if (job.deliveries === 1) throw new Retry("", { delayMs: 0 });
    stop.abort();
    throw new Reject();
  };
  await group.work(fail, { signal: stop.signal });
  await group.redrive();
  await workUntilEmpty(group, () => tracer.startSpan("query").end());
  const [send] = spans("send jobs");
  assert.equal(send.parentSpanContext.spanId, idOf(spans("request")[0]));
  const expected = [SpanStatusCode.ERROR, SpanStatusCode.ERROR, SpanStatusCode.UNSET].map((code) => [idOf(send), code]);
  assert.deepEqual(spans("process jobs").map((it) => [it.parentSpanContext.spanId, it.status.code]), expected);
  assert.equal(spans("query")[0].parentSpanContext.spanId, idOf(spans("process jobs")[2]));

  await client.append("batched", { n: 1 });
  for (const [stream, method] of [["batched", "workInBatches"], ["recurring", "work"]]) {
    stop = new AbortController();
    await (await client.group(stream, "g").declare())[method](() => stop.abort(), { signal: stop.signal });
    const [{ parentSpanContext, links }] = spans(`process ${stream}`);
    assert.deepEqual([parentSpanContext, links[0].context.spanId], [undefined, idOf(spans(`send ${stream}`)[0])]);
  }
  await client.close();
});

test("no successful call is cancelled, and without the option no field is added", async (t) => {
  const { client } = await temporaryServer(t);
  // Only an append that closely follows another one uses the call that stays open.
  for (let n = 0; n < 3; n++) await client.append("s", { n });
  assert.equal((await client.last("s")).fields.length, 1);
  for await (const entry of client.read("s", { limit: 1 })) assert.equal(entry.get("n"), "0");
  await client.close();
  while (["/AppendMany", "/CallMany", "/Range", "/Consume"].some((name) => spans(name).length === 0)) await nextTurn();
  assert.deepEqual(spans("weir.v1").filter((it) => it.status.message?.includes("CANCELLED") || it.attributes["rpc.grpc.status_code"] === 1), []);
});
