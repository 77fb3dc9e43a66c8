// The library for Node.js, through its own test helper.

const assert = require("node:assert/strict");
const { once } = require("node:events");
const { test } = require("node:test");
const { Client } = require("weir-client");
const { temporaryServer } = require("weir-client/testing");

/** @type {(client: Client, stream: string, after?: string) => Promise<import("weir-client").Entry>} */
async function nextEntry(client, stream, after = "0") {
  for await (const entry of client.follow(stream, { after })) return entry;
}

test("entries are appended once, scheduled and read", async (t) => {
  const { client } = await temporaryServer(t);
  const first = await client.append("s", { text: "Köln", bytes: Buffer.of(255) }, { requestId: "7" });
  assert.equal(await client.append("s", { text: "again" }, { requestId: "7" }), first);
  assert(await client.unschedule("s", await client.schedule("s", { text: "never" }, { delayMs: 3_600_000 })));
  await client.schedule("s", { text: "later" }, { delayMs: 50 });
  assert.equal((await nextEntry(client, "s", first)).get("text"), "later");
  const found = [];
  for await (const entry of client.read("s")) found.push(entry.get("text"));
  for await (const entry of client.read("s", { limit: 1 })) found.push(entry.raw("bytes"));
  assert.deepEqual(found, ["Köln", "later", Buffer.of(255)]);
});

test("slips are refused with their cause", async (t) => {
  const { client, grpc, resp } = await temporaryServer(t);
  const group = client.group("jobs", "g");
  await assert.rejects(group.work(console.log), { reason: "STREAM_NOT_FOUND" });
  await group.create();
  await group.create({ ackWaitMs: 5000, existOk: true });
  await assert.rejects(group.create({ ackWaitMs: 5000 }), /only the request has ack_wait_ms=5000/);
  await assert.rejects(group.create({ ackWait: 5 }), /ackWait/);
  await assert.rejects(client.append("s", { data: {} }), /data/);
  const misled = new Client({ nodes: resp, timeoutMs: 200 });
  await assert.rejects(misled.append("s", { n: 1 }), /gRPC ports/);
  misled.close();

  await client.call((node, ...rest) => node.cluster.setUser({ name: "ann", rules: ["on", ">secret", "~mine", "+xadd"] }, ...rest));
  const ann = new Client({ nodes: grpc, user: "ann", password: "secret" });
  await ann.append("mine", { n: 1 });
  await assert.rejects(ann.append("yours", { n: 1 }), /permission/);
  ann.close();
});

test("an exception is the reason for a retry", async (t) => {
  const { client } = await temporaryServer(t);
  const stop = new AbortController();
  const group = await client.group("jobs", "g").create({ maxDeliver: 2 });
  await client.append("jobs", { n: 1 });
  const working = group.work((job) => Promise.reject(new RangeError(`attempt ${job.deliveries}`)), { signal: stop.signal });
  const letter = await nextEntry(client, "{jobs}:dead");
  stop.abort();
  await working;
  assert.equal(letter.get("weir-reason"), "max-deliveries: RangeError: attempt 2");
});

test("a handler is told that it has lost its entry", async (t) => {
  const { client } = await temporaryServer(t);
  const stop = new AbortController();
  const names = { stream: "jobs", group: "g" };
  const group = await client.group("jobs", "g").create({ ackWaitMs: 300 });
  await client.append("jobs", { n: 1 });
  /** @param {import("weir-client").Job} job */
  async function handle(job) {
    const lost = once(job.signal, "abort");
    const [ms, seq] = job.id.split("-");
    await client.call((node, ...rest) => node.groups.requeue({ ...names, ids: [{ ms, seq }] }, ...rest));
    await client.call((node, ...rest) => node.groups.fetch({ ...names, consumer: "other" }, ...rest));
    await lost;
    stop.abort("told");
  }
  await group.work(handle, { signal: stop.signal });
  assert.equal(stop.signal.reason, "told");
});

test("a stopping worker gives up a handler that hangs", async (t) => {
  const { client } = await temporaryServer(t);
  const stop = new AbortController();
  const group = await client.group("jobs", "g").create({ maxDeliver: 1 });
  await client.append("jobs", { n: 1 });
  await group.work(() => new Promise(() => stop.abort()), { signal: stop.signal, drainTimeoutMs: 50 });
  assert.match((await nextEntry(client, "{jobs}:dead")).get("weir-reason"), /the worker has stopped/);
});
