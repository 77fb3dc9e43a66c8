// Makes many small calls, in the way that its argument names. See `tests/suites/readme/libraries/small_calls.rs`.

const assert = require("node:assert/strict");
const { Client } = require("weir-client");

const COUNT = 20_000;
const WAITS_COUNT = 10_000;
const delayMs = 3_600_000;

/** @type {<T>(count: number, call: (n: number) => Promise<T>) => Promise<T[]>} */
const atOnce = (count, call) => Promise.all(Array.from({ length: count }, (_, n) => call(n)));

const client = new Client({ timeoutMs: 120_000 });
const group = client.group("jobs", "node");

/** @type {Record<string, () => Promise<unknown>>} */
const works = {
  schedule: () => atOnce(COUNT, (n) => client.schedule("node", { n }, { delayMs })),
  async cancel() {
    for (const state of await atOnce(COUNT, (n) => group.cancel(`${n + 1}-0`))) assert.equal(state.name, "waiting");
  },
  async debounce() {
    const first = client.schedule("node", { n: 0 }, { delayMs, name: "one" });
    const removal = client.unschedule("node", "one");
    await Promise.all([first, atOnce(COUNT, (n) => client.schedule("node", { n: n + 1 }, { delayMs, name: "one", replace: true }))]);
    assert.equal(await removal, true);
  },
  async in_turn() {
    for (let n = 0; n < 200; n++) await (n % 2 ? client.last("jobs") : client.unschedule("node", "none"));
  },
  async wait() {
    for (const state of await atOnce(WAITS_COUNT, (n) => group.wait(`${n + 1}-0`))) assert.equal(state.name, "cancelled");
  },
};

// It doesn't close the client, which must let an idle program end.
works[process.argv[2]]();
