// The library for Node.js, through its own test helper.

const assert = require("node:assert/strict");
const { once } = require("node:events");
const { rmSync, writeFileSync } = require("node:fs");
const { createServer } = require("node:net");
const { tmpdir } = require("node:os");
const { test } = require("node:test");
const { setTimeout: sleep } = require("node:timers/promises");
const grpc = require("@grpc/grpc-js");
const { Client, Entry, Reject, v1 } = require("weir-client");
const { temporaryServer, workUntilEmpty } = require("weir-client/testing");

/** @type {(client: Client, stream: string, after?: string) => Promise<import("weir-client").Entry>} */
async function nextEntry(client, stream, after = "0") {
  for await (const entry of client.follow(stream, { after })) return entry;
}

/**
 * A node that answers each append with the id 7-0, unless `onRequest` returns an error. Returns a client of it.
 * @type {(t: import("node:test").TestContext, onRequest: (call: object, appends: object[]) => unknown, headers?: object) => Promise<Client>}
 */
async function fakeNode(t, onRequest, headers = {}) {
  /** @type {grpc.handleBidiStreamingCall<object, object>} */
  const answer = (call) => {
    call.sendMetadata(grpc.Metadata.fromHttp2Headers({ "weir-format": "18", ...headers }));
    call.on("end", () => call.end());
    call.on("data", ({ appends }) => {
      const error = onRequest(call, appends);
      if (error) call.emit("error", error);
      else call.write({ results: appends.map(() => ({ appended: { id: { ms: 7 } } })) });
    });
  };
  const append = v1.Streams.service.AppendMany;
  const server = new grpc.Server();
  server.addService({ append, check: { ...append, path: "/grpc.health.v1.Health/Check" } }, { append: answer, check: answer });
  return clientOf(t, server);
}

/** @type {(t: import("node:test").TestContext, server: grpc.Server) => Promise<Client>} */
async function clientOf(t, server) {
  const port = await new Promise((resolve) => server.bindAsync("127.0.0.1:0", grpc.ServerCredentials.createInsecure(), (_, it) => resolve(it)));
  const client = new Client({ nodes: `127.0.0.1:${port}`, timeoutMs: 120_000 });
  t.after(() => client.close().then(() => server.forceShutdown()));
  return client;
}

/** @type {<T>(items: AsyncIterable<T>) => Promise<T[]>} */
async function all(items) {
  const list = [];
  for await (const item of items) list.push(item);
  return list;
}

test("an id keeps every digit, and a field is found by its whole name", () => {
  const { responseSerialize, responseDeserialize } = v1.Streams.service.Range;
  const fields = ["Kö", "Köln", "ab", "a"].map((name) => ({ name: Buffer.from(name), value: Buffer.from(name) }));
  for (const ms of [0n, 2n ** 31n, 2n ** 32n, 2n ** 53n - 1n, 2n ** 53n + 1n, 2n ** 64n - 1n].map(String)) {
    const entry = new Entry(responseDeserialize(responseSerialize({ entries: [{ id: { ms, seq: ms }, fields }] })).entries[0]);
    assert.equal(entry.id, `${ms}-${ms}`);
    assert.deepEqual(["Köln", "a", "K", "abc"].map((name) => entry.get(name)), ["Köln", "a", undefined, undefined]);
  }
});

/**
 * A node with only `CallMany`, so that a call of a write's own ends as unimplemented. It refuses the write at this place of each batch, or
 * else breaks off the call. Returns the outcomes of some calls, each error as its code.
 * @type {(t: import("node:test").TestContext, refused: number | undefined, calls: (client: Client) => Promise<unknown>[]) => Promise<unknown[]>}
 */
async function outcomesOfBatch(t, refused, calls) {
  const refusal = { failure: { code: grpc.status.RESOURCE_EXHAUSTED, reason: "OVERLOADED", metadata: { outcome: "NONE" } } };
  /** @type {grpc.handleBidiStreamingCall<object, object>} */
  const answer = (call) => {
    call.sendMetadata(grpc.Metadata.fromHttp2Headers({ "weir-format": "18" }));
    call.on("end", () => call.end());
    call.on("data", ({ number, writes }) => {
      if (refused === undefined && writes.length > 0) call.emit("error", { code: grpc.status.UNAVAILABLE });
      else call.write({ number, writes: writes.map((_, at) => (at === refused ? refusal : { unschedule: { existed: true } })) });
    });
  };
  const batch = v1.Calls.service.CallMany;
  const server = new grpc.Server();
  server.addService({ batch, check: { ...batch, path: "/grpc.health.v1.Health/Check" } }, { batch: answer, check: answer });
  return Promise.all(calls(await clientOf(t, server)).map((call) => call.catch((error) => grpc.status[error.code])));
}

test("after a lost batch only a write that is safe to repeat goes alone", async (t) => {
  assert.deepEqual(await outcomesOfBatch(t, undefined, (client) => [client.schedule("s", { n: 1 }, { delayMs: 3_600_000 })]), ["UNIMPLEMENTED"]);
  assert.deepEqual(await outcomesOfBatch(t, undefined, (client) => [client.unschedule("s", "a")]), ["UNAVAILABLE"]);
});

test("a refused write goes alone unless a later one of its name has a result", async (t) => {
  const twice = (client) => [client.unschedule("s", "a"), client.unschedule("s", "a")];
  assert.deepEqual(await outcomesOfBatch(t, 0, twice), ["RESOURCE_EXHAUSTED", true]);
  assert.deepEqual(await outcomesOfBatch(t, 1, twice), [true, "UNIMPLEMENTED"]);
});

test("an append goes to several streams or to none", async (t) => {
  const { client } = await temporaryServer(t);
  const appends = [{ stream: "{a}feed", entries: [{ n: 1 }, { n: 2 }] }, { stream: "a", entries: [{ n: 1 }], lastId: "0" }];
  const ids = await client.appendMulti(appends, { requestId: 7 });
  assert.deepEqual(await client.appendMulti(appends, { requestId: 7 }), ids);
  await assert.rejects(client.appendMulti(appends), { name: "Conflict", stream: "a", lastId: ids[1][0] });
  assert.deepEqual(await all(client.streams("{a}")), [{ name: "{a}feed", length: 2, lastId: ids[0][1] }]);
  const [, claims] = (await client.issueToken({ prefix: "a:", read: true })).split(".");
  assert.equal(JSON.parse(Buffer.from(claims, "base64url")).prefix, "a:");
});

test("a follower learns of its position, the present, the end and a loss", async (t) => {
  const { client } = await temporaryServer(t);
  const ids = await client.appendAll("s", [{ user: 7 }, { url: "/x?user=71" }]);
  const said = [];
  const options = { after: "0", having: "user=7", until: "done", onProgress: (id) => said.push(id) };
  const onCaughtUp = async () => said.push(await client.append("s", { done: 1 }));
  for await (const entry of client.follow("s", { ...options, onCaughtUp })) said.push(entry.get("user"));
  assert.deepEqual(said, ["7", ids[1], said[2], said[2]]);
  assert.deepEqual(await all(client.follow("s", { after: said[2], until: "done" })), []);
  assert.equal((await all(client.read("s", { endAtLast: true }))).length, 3);

  await assert.rejects(all(client.follow("s", { throwIfLost: true, onCaughtUp: () => client.expire("s", 1) })), { name: "PositionLost", lastId: "0-0" });
  assert.equal(await client.delete("s"), false);
});

test("entries are appended once, scheduled and read", async (t) => {
  const { client } = await temporaryServer(t);
  const first = await client.append("s", { text: "Köln", bytes: Buffer.of(255) }, { requestId: "7" });
  assert.equal(await client.append("s", { text: "again" }, { requestId: "7", firstWins: true }), first);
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
  for (const data of [new Set([1]), new Blob(["a"]), { deep: [/a/] }]) {
    await assert.rejects(client.append("s", { data }), /"data" cannot be stored as JSON/);
  }
  await assert.rejects(group.work(function* () {}), /generator/);
  const misled = new Client({ nodes: resp, timeoutMs: 200 });
  await assert.rejects(misled.append("s", { n: 1 }), /gRPC ports/);
  misled.close();

  await client.call((node, ...rest) => node.cluster.setUser({ name: "ann", rules: ["on", ">secret", "~mine", "+xadd"] }, ...rest));
  const ann = new Client({ nodes: grpc, user: "ann", password: "secret" });
  await ann.append("mine", { n: 1 });
  await assert.rejects(ann.append("yours", { n: 1 }), /permission/);
  ann.close();
});

test("other values are JSON, and so is a job", async (t) => {
  const { client } = await temporaryServer(t);
  const jobs = [];
  const [id] = await client.appendAll("jobs", [{ cart: { items: ["Köln", null] }, paid: true }, { error: new RangeError("far"), headers: new Headers({ a: "b" }) }]);
  assert.equal(await workUntilEmpty(await client.group("jobs", "g").declare(), (job) => jobs.push(job)), 2);
  assert.deepEqual([jobs[1].json("error").message, jobs[1].json("headers")], ["far", { a: "b" }]);
  assert.deepEqual(jobs[0].json("cart"), { items: ["Köln", null] });
  assert.deepEqual(JSON.parse(JSON.stringify(jobs[0])), { id, fields: { cart: '{"items":["Köln",null]}', paid: "true" }, deliveries: 1 });
});

test("dead letters are counted and redriven", async (t) => {
  const { client } = await temporaryServer(t);
  const group = await client.group("jobs", "g").declare();
  await client.append("jobs", { n: 1 });
  assert.deepEqual(await group.depth(), { waiting: 1, pending: 0, dead: 0 });
  await workUntilEmpty(group, () => Promise.reject(new Reject("not yet")));
  assert.deepEqual(await group.depth(), { waiting: 0, pending: 0, dead: 1 });
  assert.deepEqual(await group.redrive(), { redriven: 1, kept: 0 });
  await assert.rejects(workUntilEmpty(group, (job) => job.typo()), /typo/);
});

test("each of many concurrent appends has its own outcome", async (t) => {
  const { client } = await temporaryServer(t);
  await client.group("full", "g").declare({ maxBacklog: 5 });
  const streams = Array.from({ length: 200 }, (_, n) => (n % 2 ? "full" : "free"));
  const outcomes = await Promise.all(streams.map((it, n) => client.append(it, { n }).catch((error) => `${error.name} ${error.reason}`)));
  const expected = streams.map(() => "WeirError BACKLOG_FULL");
  for (const stream of ["full", "free"]) for await (const entry of client.read(stream)) expected[entry.json("n")] = entry.id;
  assert.deepEqual(outcomes, expected);
  assert.equal(outcomes.filter((it) => it.includes("FULL")).length, 95);
});

test("loopback bypasses a proxy, and an error names it", async (t) => {
  const server = await temporaryServer(t);
  const closing = createServer((socket) => socket.destroy()).listen(0, "127.0.0.1").unref();
  await once(closing, "listening");
  const proxy = `127.0.0.1:${closing.address().port}`;
  const environment = process.env;
  process.env = { https_proxy: `http://ann:secret@${proxy}` };
  const [near, far] = [new Client(server.grpc), new Client({ nodes: "weir.invalid:6381", timeoutMs: 200 })];
  t.after(() => {
    process.env = environment;
    for (const it of [near, far]) it.close();
  });
  await near.append("s", { n: 1 });
  await assert.rejects(far.append("s", { n: 1 }), new RegExp(`names the proxy ${proxy};`));
});

test("a client with one address connects anew", async (t) => {
  let firstPeer;
  const client = await fakeNode(t, (call) => {
    firstPeer ??= call.getPeer();
    return call.getPeer() === firstPeer && { code: grpc.status.UNAVAILABLE };
  });
  assert.equal(await client.append("s", { n: 1 }), "7-0");
});

test("a client repeats the fences that it has learnt, and warns of another cluster", async (t) => {
  const said = { "weir-cluster": "new", "weir-fences": "old:7" };
  const received = [];
  const client = await fakeNode(t, (call) => void received.push(call.metadata.get("weir-fences")[0]), said);
  const warn = t.mock.method(process, "emitWarning", () => {});
  await client.append("s", { n: 1 });
  said["weir-cluster"] = "other";
  delete said["weir-fences"];
  await client.append("s", { n: 2 });
  await client.append("s", { n: 3 });
  assert.deepEqual([received[0], received.at(-1)], [undefined, "old:7"]);
  const warnings = warn.mock.calls.filter((it) => it.arguments[1] === "WeirWarning").map((it) => it.arguments[0]);
  assert.deepEqual(warnings, ["the client now talks to cluster other, and no longer to new"]);
});

test("a process that was frozen for an hour repeats nothing, and goes on under another name", async (t) => {
  const sent = [];
  const client = await fakeNode(t, (_, appends) => {
    if (appends.length === 0 || sent.push(...appends) > 1) return undefined;
    const { now } = Date;
    t.mock.method(Date, "now", () => now() + 3_600_000);
    return { code: grpc.status.UNAVAILABLE };
  });
  const error = await client.append("s", { n: 1 }).catch((it) => it);
  assert.deepEqual([error.name, error.metadata.producer, sent.length], ["UnknownOutcome", sent[0].producer, 1]);
  assert.equal(await client.append("s", { n: 2 }), "7-0");
  assert.notEqual(sent[1].producer, sent[0].producer);
});

/** @type {(ms: number) => unknown} */
const block = (ms) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);

test("a handler that blocks the event loop makes no other time out", async (t) => {
  const { client } = await temporaryServer(t);
  const stop = new AbortController();
  const group = await client.group("jobs", "g").declare();
  await client.appendAll("jobs", [{ ms: 0 }, { ms: 0 }, { ms: 400 }]);
  const allBegun = new AbortController();
  const together = once(allBegun.signal, "abort");
  let begunCount = 0;
  /** @param {import("weir-client").Job} job */
  async function handle(job) {
    // The stop would release a job whose handler has not begun.
    if (++begunCount === 3) allBegun.abort();
    await together;
    await sleep(1);
    block(job.json("ms"));
    stop.abort();
    for (let step = 0; step < 3; step++) await sleep(1);
  }
  await group.work(handle, { concurrency: 3, timeoutMs: 200, signal: stop.signal });
  assert.equal((await group.depth()).pending, 0);
});

test("the event loop turns between synchronous handlers, and a stop releases those that have not begun", async (t) => {
  const { client } = await temporaryServer(t);
  const stop = new AbortController();
  const group = await client.group("jobs", "g").declare();
  await client.appendAll("jobs", [{ n: 1 }, { n: 2 }, { n: 3 }]);
  await group.work(() => setImmediate(() => stop.abort()) && block(60), { concurrency: 3, signal: stop.signal });
  const counts = [];
  await workUntilEmpty(group, (job) => counts.push(job.deliveries));
  assert.deepEqual(counts, [1, 1]);
});

test("a log is appended on a condition, searched and resumed", async (t) => {
  const { client } = await temporaryServer(t);
  /** @type {(options: import("weir-client").RangeOptions) => Promise<number[]>} */
  const numbers = async (options) => {
    const all = [];
    for await (const entry of client.read("s", options)) all.push(entry.json("n"));
    return all;
  };
  assert.equal(await client.last("s"), undefined);
  const ids = await client.appendAll("s", Array.from({ length: 40 }, (_, n) => ({ n })), { lastId: "0" });
  await assert.rejects(client.append("s", { n: -1 }, { lastId: ids[0] }), { name: "Conflict", lastId: ids[39] });
  await assert.rejects(client.append("s", { n: -1 }, { lastId: undefined }), /no entry id/);
  assert.equal((await client.last("s")).id, ids[39]);
  assert.deepEqual(await numbers({ after: ids[2], before: ids[5], reverse: true }), [4, 3]);
  assert.deepEqual(await numbers({ where: "7", limit: 3, since: new Date(1) }), [7, 17, 27]);
  assert.deepEqual(await numbers({ since: new Date(Date.now() + 86_400_000) }), []);
  const matches = client.follow("s", { after: ids[7], where: "7" });
  for (const n of [17, 27, 37]) assert.equal((await matches.next()).value.id, ids[n]);

  await client.call((node, ...rest) => node.streams.trimStream({ stream: "s", trim: { newest: 1 } }, ...rest));
  assert.deepEqual(await numbers({ after: ids[38], throwIfTrimmed: true }), [39]);
  await assert.rejects(client.follow("s", { after: ids[37], throwIfTrimmed: true }).next(), { name: "Trimmed", trimmedId: ids[38] });
  const warnings = t.mock.method(process, "emitWarning", () => {}).mock;
  await assert.rejects(numbers({ after: ids[37] }), { name: "Trimmed" });
  await assert.rejects(client.read("deleted", { after: ids[37] }).next(), { name: "PositionLost" });
  assert.deepEqual(await numbers({ after: ids[37], throwIfTrimmed: false }), [39]);
  const warning = [`entries of s up to ${ids[38]} were trimmed before they were read`, "Trimmed"];
  assert.deepEqual(warnings.calls.map((call) => call.arguments), [warning]);

  const later = await client.appendAll("s", [{ n: 46 }, { n: 47 }]);
  assert.equal((await matches.next()).value.id, later[1]);
  await matches.return();
});

test("thousands of followers starve no other call", async (t) => {
  const client = new Client({ nodes: (await temporaryServer(t)).grpc, timeoutMs: 120_000 });
  // More than a node takes on one connection.
  const streams = Array.from({ length: process.env.WEIR_TEST_LONG ? 10_000 : 2200 }, (_, n) => `s${n}`);
  const stop = new AbortController();
  const followers = streams.map((it) => client.follow(it, { after: "0", signal: stop.signal }));
  let ids = streams.map(() => "0");
  for (let n = 0; n < 2; n++) {
    const followed = Promise.all(followers.map(async (it) => (await it.next()).value.id));
    ids = await Promise.all(streams.map((it, at) => client.append(it, { n }, { lastId: ids[at] })));
    assert.deepEqual(await followed, ids);
  }
  assert.deepEqual(await Promise.all(streams.map(async (it) => (await client.last(it)).id)), ids);
  stop.abort();
  await client.close();
});

test("all calls end, and all connections are closed, if a node never answers", async () => {
  for (const tls of [undefined, {}]) {
    const silent = createServer((socket) => socket.on("error", () => {}).resume()).listen(0, "127.0.0.1").unref();
    await once(silent, "listening");
    const client = new Client({ nodes: `127.0.0.1:${silent.address().port}`, timeoutMs: 300, tls });
    const calls = Array.from({ length: 300 }, () => [client.last("s"), client.follow("s").next(), client.unschedule("s", "n")]);
    // After such a pause, the client replaces connections that it has only just begun.
    block(1000);
    const outcomes = await Promise.allSettled(calls.flat());
    await client.close();
    assert.deepEqual(new Set(outcomes.map((it) => it.reason.name)), new Set(["Unavailable"]));
    // A server emits this when the last of its connections is closed.
    await once(silent.close(), "close");
  }
});

test("bad jobs don't hold up the good ones of their batch", async (t) => {
  const { client } = await temporaryServer(t);
  await client.appendAll("jobs", Array.from({ length: 100 }, (_, n) => ({ n })));
  const stop = new AbortController();
  let outcomes = "";
  const store = (jobs) => {
    const isBad = jobs.some((job) => job.json("n") < 40);
    outcomes += isBad ? "-" : "+";
    if (outcomes.replaceAll("-", "").length === 60) stop.abort();
    if (isBad) throw new Error("a bad row");
  };
  const group = await client.group("jobs", "g").declare({ backoffMs: [0, 3_600_000] });
  await group.workInBatches(store, { size: 100, maxWaitMs: 3_600_000, signal: stop.signal, warn() {} });
  // Only failures before the first success are followed by pauses.
  assert.ok(outcomes.indexOf("+") < 10, outcomes);
});

test("a password file is read as people save it", async (t) => {
  const { client, grpc: address } = await temporaryServer(t);
  await client.call((node, ...rest) => node.cluster.setUser({ name: "ann", rules: ["on", ">#sécret", "~*", "+xadd"] }, ...rest));
  const variables = { WEIR_NODE: address, WEIR_USER: "ann", WEIR_PASSWORD_FILE: `${tmpdir()}/weir-password-${process.pid}` };
  Object.assign(process.env, variables);
  t.after(() => {
    rmSync(variables.WEIR_PASSWORD_FILE);
    for (const name of Object.keys(variables)) delete process.env[name];
  });
  for (const encoding of ["utf8", "utf16le"]) {
    writeFileSync(variables.WEIR_PASSWORD_FILE, "\ufeff# Ann's\r\n\r\n#sécret\r\nolder", encoding);
    assert(await new Client().append("s", { n: 1 }));
  }
  writeFileSync(variables.WEIR_PASSWORD_FILE, "secret", "utf16le");
  assert.throws(() => new Client(), /save it as UTF-8/);
});

for (const kind of ["follower", "worker"]) {
  test(`a ${kind} goes on after missing heartbeats, and after a 404 of a method that has worked`, async (t) => {
    const failures = [undefined, { code: grpc.status.UNIMPLEMENTED }, { code: grpc.status.PERMISSION_DENIED, details: "the third call" }];
    /** @type {grpc.handleBidiStreamingCall<object, object>} */
    const answer = (call) => {
      const failure = failures.shift();
      if (failure) call.emit("error", failure);
      else call.write({ heartbeatMs: 20 });
    };
    /** @type {grpc.handleUnaryCall<object, object>} */
    const ready = (call, done) => {
      call.sendMetadata(grpc.Metadata.fromHttp2Headers({ "weir-format": "18" }));
      done(null, {});
    };
    const check = { ...v1.Streams.service.Append, path: "/grpc.health.v1.Health/Check" };
    const server = new grpc.Server();
    const methods = { tail: v1.Streams.service.Tail, consume: v1.Groups.service.Consume, check };
    server.addService(methods, { tail: answer, consume: answer, check: ready });
    const client = await clientOf(t, server);
    const done = kind === "follower" ? all(client.follow("s")) : client.group("s", "g").work(() => {}, { warn() {} });
    await assert.rejects(done, /the third call/);
  });
}

test("nothing is sent to a cluster that is too old", async (t) => {
  let appendsCount = 0;
  /** @type {Parameters<typeof fakeNode>[1]} */
  const count = (_, appends) => {
    appendsCount += appends.length;
  };
  const client = await fakeNode(t, count, { "weir-format": "17" });
  await assert.rejects(client.append("s", { n: 1 }), { reason: "FORMAT_TOO_OLD" });
  await assert.rejects(all(client.follow("s")), { reason: "FORMAT_TOO_OLD" });
  assert.equal(appendsCount, 0);
});

test("a request id with other fields is refused, unless the first wins", async (t) => {
  const { client } = await temporaryServer(t);
  const append = (state, options) => client.append("orders", { state }, { requestId: "order-7", ...options });
  const first = await append("placed");
  assert.equal(await append("placed"), first);
  await assert.rejects(append("paid"), { reason: "REQUEST_ID_REUSED" });
  assert.equal(await append("paid", { firstWins: true }), first);
});
