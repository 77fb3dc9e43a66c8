// Three workers of different speeds share a stream. Each customer's events are still handled in order.

const { setTimeout: sleep } = require("node:timers/promises");
const { createClient } = require("redis");

const EVENTS = "example:events";
const CUSTOMERS = ["ada", "ben", "cy"];
const STEPS = ["ordered", "paid", "shipped"];

/** @type {Map<string, string[]>} */
const handled = new Map(CUSTOMERS.map((customer) => [customer, []]));

const connect = () => createClient({ url: process.env.WEIR_URL ?? "redis://localhost:6379" }).connect();
const isDone = () => [...handled.values()].every((steps) => steps.length >= STEPS.length);

/**
 * An ordinary worker: it knows nothing of the order.
 * @param {string} name
 * @param {number} workMs
 */
async function work(name, workMs) {
  const weir = await connect();
  while (!isDone()) {
    const found = await weir.xReadGroup("crm", name, { key: EVENTS, id: ">" }, { COUNT: 1, BLOCK: 200 });
    for (const { id, message } of found?.[0].messages ?? []) {
      await sleep(workMs);
      handled.get(message.customer)?.push(message.step);
      await weir.xAck(EVENTS, "crm", id);
    }
  }
  await weir.close();
}

async function main() {
  const weir = await connect();
  await weir.del(EVENTS);
  await weir.xGroupCreate(EVENTS, "crm", "0", { MKSTREAM: true });
  // Leave ORDERBY out, and a fast worker ships what a slow one has not yet seen ordered.
  await weir.sendCommand(["XGROUP", "SETPOLICY", EVENTS, "crm", "ORDERBY", "customer", "ACKWAIT", "60000"]);
  for (const customer of CUSTOMERS) {
    for (const step of STEPS) await weir.xAdd(EVENTS, "*", { customer, step });
  }
  await weir.close();

  await Promise.all([work("slow", 300), work("medium", 100), work("fast", 10)]);
  for (const [customer, steps] of handled) console.log(`${customer}: ${steps.join(", ")}`);
}

main();
