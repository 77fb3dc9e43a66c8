// The states, results and cancellation of jobs.

const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const { test } = require("node:test");
const { JobFailed, NoOutcome, ResultDropped, WaitTimeout } = require("weir-client");
const { temporaryServer } = require("weir-client/testing");

const HOUR_MS = 3_600_000;

test("a result is kept as JSON, or is dropped with a warning", async (t) => {
  const { client } = await temporaryServer(t);
  const returned = [undefined, { text: "Köln", big: 2n ** 60n, float: 1.9e18 }, "x".repeat(9000), new Map([["a", 1]])];
  const group = await client.group("jobs", "g").declare({ keepOutcomesMs: HOUR_MS, priorityBy: "level" });
  const ids = await client.appendAll("jobs", returned.map((_, n) => ({ n, level: n + 1 })));
  const stop = new AbortController();
  const warnings = [];
  const working = group.work((job) => returned[job.json("n")], { signal: stop.signal, warn: (it) => warnings.push(it) });
  const states = await Promise.all(ids.map((id) => group.wait(id)));
  stop.abort();
  await working;
  assert.deepEqual(states.slice(0, 2).map((it) => it.result), [undefined, returned[1]]);
  assert.match(JSON.stringify(states[1]), /"big":"1152921504606846976","float":1900000000000000000/);
  assert.throws(() => states[2].result, ResultDropped);
  assert.deepEqual(states.map((it) => it.resultDropped), [false, false, true, true]);
  assert.match(warnings.join("\n"), /cannot be stored as JSON.*\n.*9002 bytes/);
});

test("a wait fails if its time is over, or no outcome can come", async (t) => {
  const { client } = await temporaryServer(t);
  const group = await client.group("jobs", "g").declare();
  const id = await client.append("jobs", { n: 1 });
  await assert.rejects(group.wait(id), /keepOutcomesMs/);
  await group.declare({ keepOutcomesMs: HOUR_MS });
  await assert.rejects(group.wait(id, { timeoutMs: 20 }), WaitTimeout);
  await assert.rejects(group.wait(id, { signal: AbortSignal.timeout(20) }), { name: "TimeoutError" });
  await assert.rejects(group.wait("1-1"), NoOutcome);
  assert.equal((await group.cancel(id, { reason: "withdrawn" })).waitsFor, "consumer");
  await assert.rejects(group.cancel(Number.parseInt(id, 10)), /no id of a job/);
  await assert.rejects(group.wait(id, 200), /must be an object/);
  const state = await group.wait(id, { timeoutMs: 0 });
  assert.throws(() => state.result, new JobFailed(`job ${id} is cancelled: withdrawn`));
});

test("a cancellation does not overtake the append of its request id, and a slip in an option is refused by its name", async (t) => {
  const { client } = await temporaryServer(t);
  const group = await client.group("jobs", "g").declare();
  const [, before] = await Promise.all([client.append("jobs", { n: 1 }, { requestId: "r" }), group.cancel({ requestId: "r" })]);
  assert.deepEqual([before.name, (await group.state({ requestId: "r" })).name], ["waiting", "cancelled"]);
  await assert.rejects(client.schedule("jobs", { n: 1 }, { at: null }), /at must be/);
  await assert.rejects(client.append("jobs", { n: 1 }, { requestId: "r", firstWins: "false" }), /firstWins must be/);
  await assert.rejects(group.declare({ maxDeliver: null }), /maxDeliver is null/);
});

test("waits share one listener of their signal, and end clearly when the client closes", async (t) => {
  const { client } = await temporaryServer(t);
  const group = await client.group("jobs", "g").declare({ keepOutcomesMs: HOUR_MS });
  const id = await client.append("jobs", { n: 1 });
  const stop = new AbortController();
  const listenersCount = () => require("node:events").getEventListeners(stop.signal, "abort").length;
  const waits = Array.from({ length: 20 }, () => assert.rejects(group.wait(id, { signal: stop.signal }), { name: "AbortError" }));
  assert.equal(listenersCount(), 1);
  stop.abort();
  await Promise.all(waits);
  assert.equal(listenersCount(), 0);
  await Promise.all([assert.rejects(group.wait(id), /the client is closed/), client.close()]);
});

test("a condition that is undefined changes nothing", async (t) => {
  const { client } = await temporaryServer(t);
  const group = await client.group("jobs", "g").declare();
  const slip = { where: "a", having: undefined };
  for (const call of [() => group.cancel(slip), () => group.redrive(slip), () => client.erase("jobs", slip)]) await assert.rejects(call, /having is undefined/);
});

test("each job of a batch gets its result, however large they are together", async (t) => {
  const { client } = await temporaryServer(t);
  const group = await client.group("jobs", "g").declare({ keepOutcomesMs: HOUR_MS });
  const ids = await client.appendAll("jobs", Array.from({ length: 700 }, (_, n) => ({ n })));
  const stop = new AbortController();
  const results = (jobs) => jobs.map(async (job) => job.get("n").padStart(8000, "0"));
  const working = group.workInBatches(results, { size: 700, maxWaitMs: HOUR_MS, signal: stop.signal });
  const states = await Promise.all(ids.map((id) => group.wait(id)));
  stop.abort();
  await working;
  assert.deepEqual(states.map((it) => Number(it.result)), [...ids.keys()]);
});

test("the first half of busy handlers is settled while the second half runs", async (t) => {
  const { client, resp } = await temporaryServer(t);
  const group = await client.group("jobs", "g").declare();
  await client.appendAll("jobs", Array.from({ length: 8 }, (_, n) => ({ n })));
  const pendingCount = () => Number.parseInt(execFileSync("redis-cli", ["-u", `redis://${resp}`, "XPENDING", "jobs", "g"]), 10);
  const stop = new AbortController();
  let seenCount;
  const handle = (job) => {
    for (const until = performance.now() + 1; performance.now() < until; );
    if (job.json("n") !== 4) return;
    for (let tries = 0; tries < 1000 && seenCount !== 4; tries++) seenCount = pendingCount();
    stop.abort();
  };
  await group.work(handle, { concurrency: 8, signal: stop.signal });
  assert.equal(seenCount, 4);
});
