// One run of `scripts/bench --only shared`: `shared.cjs SYSTEM ADDRESS MS` lets 64 callers share one ioredis connection, and prints
// the rate of each load as JSON.

const { setImmediate: nextTurn } = require("node:timers/promises");

const [system, address, msText] = process.argv.slice(2);
const CALLERS = 64;
const EVENT = "x".repeat(100);
const [host, port] = address.split(":");
const redis = new (require("ioredis"))({ host, port });

/** @type {Promise<unknown> | undefined} */
let wait;

/**
 * Redis at its best: the callers of one turn of the event loop share a `WAIT`.
 * @type {() => Promise<unknown> | undefined}
 */
function replicated() {
  if (system === "weir") return;
  wait ??= nextTurn().then(() => {
    wait = undefined;
    return redis.wait(1, 0);
  });
  return wait;
}

const append = () => redis.xadd("{shared}:events", "*", "event", EVENT);

/** @type {(() => Promise<unknown>[])[]} */
const calls = [
  () => [append()],
  () => [redis.multi().xadd("{shared}:events", "*", "event", EVENT).incr("{shared}:count").exec()],
  () => [append(), redis.publish("news", "1")],
  () => [append(), redis.get("{shared}:count")],
];
const mixed = () => calls[Math.floor(Math.random() * calls.length)]();

/** @type {(call: () => Promise<unknown>[], ms: number) => Promise<number>} */
async function rateOf(call, ms) {
  const began = performance.now();
  let count = 0;
  async function repeat() {
    for (; performance.now() - began < ms; count++) await Promise.all([...call(), replicated()]);
  }
  await Promise.all(Array.from({ length: CALLERS }, repeat));
  return (count * 1000) / (performance.now() - began);
}

/** @type {() => Promise<number[]>} */
async function main() {
  const ms = Number(msText);
  await rateOf(mixed, ms);
  const rates = [];
  for (const call of [...calls, mixed]) rates.push(await rateOf(call, ms));
  return rates;
}

main().then((rates) => process.stdout.write(`${JSON.stringify(rates)}\n`, () => process.exit()));
