// Reading and following a stream, at whichever node serves.

import { setTimeout as sleep } from "node:timers/promises";
import type { ClientReadableStream } from "@grpc/grpc-js";
import { Failure } from "./errors";
import type { Node } from "./node";
import { type Nodes, pauseMs } from "./nodes";

/** The responses of a call. After a failure, `start` must go on behind the last one. An abort ends them. */
export async function* responses<T>(
  nodes: Nodes,
  start: (node: Node) => ClientReadableStream<T>,
  signal?: AbortSignal,
): AsyncGenerator<T> {
  let failingSince: number | undefined;
  for (let failures = 0; ; failures++) {
    const node = nodes.current;
    try {
      await nodes.probe(node);
      if (signal?.aborted) return;
      for await (const response of cancelledAtEnd(nodes.watch(start(node)), signal)) {
        failingSince = undefined;
        yield response;
      }
      return;
    } catch (failure) {
      if (signal?.aborted) return;
      const error = nodes.noteFailure(node, failure);
      failingSince ??= performance.now();
      if (!error.isTemporary || performance.now() - failingSince > nodes.timeoutMs) throw nodes.lastError(new Failure(error, false));
    }
    await sleep(pauseMs(failures));
  }
}

/** Leaving a loop over a call would leave the call open at its node. */
export async function* cancelledAtEnd<T>(call: ClientReadableStream<T>, signal?: AbortSignal): AsyncGenerator<T> {
  const cancel = () => call.cancel();
  // Cancelling emits an error when the loop no longer listens.
  call.on("error", () => {});
  signal?.addEventListener("abort", cancel);
  try {
    yield* call;
  } finally {
    signal?.removeEventListener("abort", cancel);
    cancel();
  }
}
