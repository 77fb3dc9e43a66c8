// Lets concurrent small reads share batches to their leaders. `docs/internals/design/leaders.md` has the design.
//
// A batch is tried once. A read that it leaves without a result *goes alone*: its caller makes the read's own call, with the
// usual retries.

import { setImmediate as nextTurn } from "node:timers/promises";
import { BATCH_COUNT_MAX, Batcher } from "./batcher";
import type { CallMany } from "./call-many";
import { errorIn, Failure } from "./errors";
import type { Fifo } from "./fifo";
import type { Read } from "./generated/weir/v1/Read";
import type { ReadResult__Output } from "./generated/weir/v1/ReadResult";
import type { Leader } from "./leaders";
import type { Nodes } from "./nodes";

interface Waiting {
  read: Read;
  resolve(result?: ReadResult__Output): void;
  reject(error: unknown): void;
}

export class SharedReads {
  readonly #batcher = new Batcher<Waiting>((leader, waiting) => this.#send(leader, waiting));
  readonly #open = new Set<Promise<unknown>>();

  constructor(private readonly nodes: Nodes, private readonly callMany: CallMany) {}

  /** Has no result if the read must go alone. */
  read(stream: string, read: Read): Promise<ReadResult__Output | undefined> {
    const result = new Promise<ReadResult__Output | undefined>((resolve, reject) => {
      // A read whose request can't be encoded must fail only itself.
      if (typeof stream !== "string") return resolve(undefined);
      this.#batcher.push(this.nodes.leaderOf(stream), { read, resolve, reject });
    });
    this.#open.add(result);
    return result.finally(() => this.#open.delete(result));
  }

  /** Resolves once each read so far has its result, or has begun its own call. */
  async untilSent(): Promise<void> {
    await Promise.allSettled(this.#open);
    await nextTurn();
  }

  /** Queues the reads again for which the response had no room. */
  async #send(leader: Leader, waiting: Fifo<Waiting>): Promise<void> {
    const reads: Waiting[] = [];
    while (waiting.first && reads.length < BATCH_COUNT_MAX) reads.push(waiting.take() as Waiting);
    const node = this.nodes.nodeAt(leader);
    const response = await this.callMany.repeatably(node, { reads: reads.map((it) => it.read) });
    if (response instanceof Failure) {
      // In an outage, the waiting reads must not wait for one failed batch after another.
      for (const read of reads.concat(this.#batcher.takeAll())) read.resolve();
      return;
    }
    for (const [at, read] of reads.entries()) {
      const result = response.reads[at] as ReadResult__Output;
      const error = result.failure && this.nodes.noteFailure(node, errorIn(result.failure));
      if (error?.isTemporary) read.resolve();
      else if (error) read.reject(error);
      else if (result.lastEntry ?? result.getEntry ?? result.getGroup ?? result.getJobs) read.resolve(result);
      else this.#batcher.push(leader, read);
    }
  }
}
