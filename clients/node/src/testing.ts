// Helpers for tests. A throwaway Weir needs the program `weir` on the path, or in `WEIR_PROGRAM`.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { Client } from "./client";
import { idMessage } from "./entry";
import type { Delivery__Output } from "./generated/weir/v1/Delivery";
import type { FetchResponse__Output } from "./generated/weir/v1/FetchResponse";
import type { Settlement } from "./generated/weir/v1/Settlement";
import { type Group, handle, INTERNALS } from "./group";
import { type Handler, isFailure, Job, settlementOf } from "./job";
import { acknowledgement } from "./job-state";
import { storedJson } from "./json";
import { fieldsOf } from "./payload";
import type { TypedJob } from "./stream";
import { warnOnConsole } from "./worker";

/** A node with its client. Each address is `HOST:PORT`. */
export interface Server {
  client: Client;
  grpc: string;
  resp: string;
  http: string;
  stop(): Promise<void>;
}

/**
 * Runs an empty node on free ports, until `stop` or the end of the given test of `node:test`. It leaves nothing behind, even if
 * this process is killed.
 */
export async function temporaryServer(test?: { after(hook: () => Promise<void>): void }): Promise<Server> {
  const program = process.env.WEIR_PROGRAM ?? "weir";
  const words = ["dev", "--temporary", "--json", "--parent", `${process.pid}`];
  // Detached, it can still clean up when this process's whole group is killed.
  const child = spawn(program, words, { stdio: ["ignore", "pipe", "inherit"], detached: true });
  await once(child, "spawn").catch((cause) => {
    throw new Error(`cannot start ${program}: put it on the path, or set WEIR_PROGRAM`, { cause });
  });
  const exit = once(child, "exit");
  const line = await createInterface(child.stdout)[Symbol.asyncIterator]().next();
  if (line.done) throw new Error(`\`weir dev\` has ended with the code ${(await exit)[0]}; its error is on stderr`);
  const { grpc, resp, http } = JSON.parse(line.value).nodes[0];
  const client = new Client(grpc);
  const stop = async () => {
    await client.close();
    child.kill();
    await exit;
  };
  test?.after(stop);
  return { client, grpc, resp, http, stop };
}

/** A job for a handler, without a server. What it saves stays in `job.saved`. */
export function makeJob<T extends object>(data: T, { id = "1-0", deliveries = 1, saved = undefined as unknown } = {}): TypedJob<T> {
  const fields = Object.entries(fieldsOf(data)).map(([name, value]) => ({ name: Buffer.from(name), value }));
  const delivery = { entry: { id: idMessage(id), fields }, deliveries: String(deliveries), saved: saved === undefined ? undefined : storedJson(saved) } as Delivery__Output;
  return Object.assign(new Job(delivery, new AbortController()), { data });
}

/**
 * Handles one entry after the other until none is due, and returns their number. It throws the handler's error, unless that is
 * a `Retry`, `Reject` or `Snooze`.
 */
export async function workUntilEmpty<J extends Job>(group: Group<J>, handler: Handler<J>): Promise<number> {
  const { nodes } = group[INTERNALS];
  const names = { stream: group.stream, group: group.name };
  for (let count = 0; ; count++) {
    const fetched = await nodes.call<FetchResponse__Output>((node, ...rest) => node.groups.fetch(names, ...rest), true);
    const [delivery] = fetched.deliveries;
    if (!delivery) return count;
    const settle = async (settlement: Settlement) => {
      await nodes.call((node, ...rest) => node.groups.settle({ ...names, settlements: [{ token: delivery.token, ...settlement }] }, ...rest), true);
    };
    const job = new Job(delivery, new AbortController(), (saved) => settle({ action: "SAVE", saved }));
    let outcome: Settlement;
    try {
      outcome = acknowledgement(job.id, await handle(group, handler, job), fetched.retryRules, warnOnConsole);
    } catch (error) {
      if (isFailure(error)) throw error;
      outcome = settlementOf(error);
    }
    await settle(outcome);
  }
}
