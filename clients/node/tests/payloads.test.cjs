// Typed streams.

const assert = require("node:assert/strict");
const { readFileSync } = require("node:fs");
const { test } = require("node:test");
const { makeJob, temporaryServer } = require("weir-client/testing");
const v = require("valibot");
const { z } = require("zod");
const { z: z3 } = require("zod/v3");

const Line = z.object({ text: z.string(), big: z.bigint(), at: z.date().nullable() });
const members = { text: z.string(), count: z.int(), big: z.bigint(), ratio: z.number(), paid: z.boolean(), at: z.date() };
const Order = z.strictObject({ ...members, blob: z.instanceof(Uint8Array), lines: z.array(Line) }).partial();

/** @type {(name: string, value: any) => unknown} */
function typed(name, value) {
  if (value === null) return name === "at" ? null : undefined;
  return { big: () => BigInt(value), at: () => new Date(value), blob: () => Buffer.from(value) }[name]?.() ?? value;
}

test("payloads are those of the other libraries", async (t) => {
  const { client } = await temporaryServer(t);
  const orders = client.stream("orders", Order);
  const vectors = JSON.parse(readFileSync(`${__dirname}/../../payloads.json`, "utf8").replace(/"big": (\d+)/g, '"big": "$1"'));
  for (const vector of vectors) {
    const fields = Object.fromEntries(Object.entries(vector.fields).map(([name, value]) => [name, Buffer.from(value)]));
    const entryId = await client.append("orders", fields);
    if (vector.invalid) {
      await assert.rejects(orders.last(), { name: "InvalidPayload", message: new RegExp(vector.invalid), entryId });
      continue;
    }
    const data = JSON.parse(JSON.stringify(vector.data), typed);
    assert.deepEqual((await orders.last()).data, data);
    if (vector.only_read) continue;
    await orders.append(data);
    for (const entry of [await orders.last(), makeJob(data)]) assert.deepEqual(Object.fromEntries(entry.fields.map((it) => [it.name, it.value])), fields);
  }
});

test("data is refused unless it reads back equal", async (t) => {
  const { client } = await temporaryServer(t);
  const streamOf = (member) => client.stream("s", z.object({ member }));
  const refused = [
    [z.string(), "\ud83d"],
    [z.array(z.string()), ["\ud83d"]],
    [z.number().or(z.string()), "7"],
    [z.any(), new Map([[1, 2]])],
    [z.string().nullish(), null],
    [z.int(), "7"],
  ];
  for (const [schema, member] of refused) await assert.rejects(streamOf(schema).append({ member }), { name: "InvalidPayload" });
  await streamOf(z.string().nullable()).append({ member: null });
  assert.deepEqual((await streamOf(z.string().nullable()).last()).data, { member: null });
  await client.append("s", { member: 2n ** 53n + 1n });
  await assert.rejects(streamOf(z.number()).last(), /member/);
});

test("an entry of another type fails alone, with its reason", async (t) => {
  const { client } = await temporaryServer(t);
  await client.appendAll("orders", [{ text: 7 }, { count: "seven" }, { count: 7 }]);
  const group = await client.stream("orders", Order).group("g").declare({ maxDeliver: 1 });
  const stop = new AbortController();
  await group.workInBatches((jobs) => stop.abort(jobs.map((it) => it.data)), { size: 2, maxWaitMs: 3_600_000, signal: stop.signal, warn() {} });
  assert.deepEqual(stop.signal.reason, [{ text: "7" }, { count: 7 }]);
  for await (const letter of client.follow("{orders}:dead", { after: "0" })) return assert.match(letter.get("weir-reason"), /count: .*expected number/);
});

test("a lenient schema makes up no member, and changes no text", async (t) => {
  const { client } = await temporaryServer(t);
  await client.append("s", { other: "1.10" });
  for (const member of [z.coerce.number(), z.coerce.date()]) await assert.rejects(client.stream("s", z.object({ member })).last(), /member/);
  for (const other of [z.string().catch("unknown"), z.coerce.string()]) {
    assert.deepEqual((await client.stream("s", z.object({ other })).last()).data, { other: "1.10" });
  }
});

test("no variant of a union is taken for an earlier one", async (t) => {
  const { client } = await temporaryServer(t);
  const events = client.stream("s", z.union([z.object({ euros: z.int() }), z.object({ euros: z.int(), reason: z.string().optional() })]));
  await assert.rejects(events.append({ euros: 30, reason: "late" }), /reason: .* give each variant a tag/);
  await client.append("s", { euros: 30, reason: "late" });
  await assert.rejects(events.last(), /give each variant a tag/);
});

test("a union whose type is unknown drops no member", async (t) => {
  const { client } = await temporaryServer(t);
  const ofZod = z3.lazy(() => z3.union([z3.object({ euros: z3.number() }), z3.object({ euros: z3.number(), reason: z3.string() })]));
  const ofValibot = v.lazy(() => v.union([v.object({ euros: v.number() }), v.object({ euros: v.number(), reason: v.string() })]));
  const opaque = { "~standard": { validate: ofValibot["~standard"].validate } };
  for (const schema of [ofZod, ofValibot, opaque]) {
    const events = client.stream("s", schema);
    await assert.rejects(events.append({ euros: 30, reason: "late" }), /reason: .* give each variant.* a tag/);
    await events.append({ euros: 30 });
    assert.deepEqual((await events.last()).data, { euros: 30 });
  }
});

test("a follower can pass an entry of another type, and end at a member's exact value", async (t) => {
  const { client } = await temporaryServer(t);
  const steps = client.stream("steps", z.object({ done: z.boolean() }));
  await client.appendAll("steps", [{ done: false }, { kind: "new" }, { done: true }, { done: false }]);
  const seen = [];
  const onInvalid = (/** @type {any} */ error) => seen.push(error.entry.get("kind"));
  for await (const step of steps.follow({ after: "0", until: { done: true }, onInvalid })) seen.push(step.data.done);
  assert.deepEqual(seen, [false, "new", true]);
  await assert.rejects(steps.follow({ until: { dnoe: true } }).next(), /no member "dnoe"/);
});
