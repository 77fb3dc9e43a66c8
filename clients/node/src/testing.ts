// A throwaway Weir for tests. It needs the program `weir` on the path, or in `WEIR_PROGRAM`.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { Client } from "./client";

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
    client.close();
    child.kill();
    await exit;
  };
  test?.after(stop);
  return { client, grpc, resp, http, stop };
}
