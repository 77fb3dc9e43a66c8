// Lets concurrent small reads share `ReadMany` calls to their leaders. `docs/internals/design/leaders.md` has the design.
//
// A shared call is tried once. A read that it leaves without a result *goes alone*: its caller makes the read's own call, with
// the usual retries.

import { setImmediate as nextTurn } from "node:timers/promises";
import { status } from "@grpc/grpc-js";
import { errorIn, Failure } from "./errors";
import { Fifo } from "./fifo";
import type { Read } from "./generated/weir/v1/Read";
import type { ReadManyResponse__Output } from "./generated/weir/v1/ReadManyResponse";
import type { ReadResult__Output } from "./generated/weir/v1/ReadResult";
import type { Leader } from "./leaders";
import { type Attempt, FIRST_ATTEMPT_MS, type Nodes } from "./nodes";

const READS_MAX = 1000;

/** With so many calls under way, further reads gather. With only one, a shard without a leader would hold up all others. */
const CALLS_MAX = 4;

interface Waiting {
  read: Read;
  resolve(result?: ReadResult__Output): void;
  reject(error: unknown): void;
}

export class SharedReads {
  /** The leader that has waited longest is the first. */
  readonly #byLeader = new Map<Leader, Fifo<Waiting>>();
  readonly #open = new Set<Promise<unknown>>();
  #callsCount = 0;
  #isSendingDue = false;

  constructor(private readonly nodes: Nodes) {}

  /** Has no result if the read must go alone. The reads of this turn of the event loop share a call. */
  read(stream: string, read: Read): Promise<ReadResult__Output | undefined> {
    const result = new Promise<ReadResult__Output | undefined>((resolve, reject) => {
      // A read whose request can't be encoded must fail only itself.
      if (typeof stream !== "string") return resolve(undefined);
      this.#push(this.nodes.leaderOf(stream), { read, resolve, reject });
      if (!this.#isSendingDue) setImmediate(this.#sendReady);
      this.#isSendingDue = true;
    });
    this.#open.add(result);
    return result.finally(() => this.#open.delete(result));
  }

  /** Resolves once each read so far has its result, or has begun its own call. */
  async untilSent(): Promise<void> {
    await Promise.allSettled(this.#open);
    await nextTurn();
  }

  #push(leader: Leader, read: Waiting): void {
    const waiting = this.#byLeader.get(leader) ?? new Fifo();
    waiting.push(read);
    this.#byLeader.set(leader, waiting);
  }

  readonly #sendReady = (): void => {
    this.#isSendingDue = false;
    for (const [leader, waiting] of this.#byLeader) {
      if (this.#callsCount === CALLS_MAX) return;
      const reads: Waiting[] = [];
      while (waiting.first && reads.length < READS_MAX) reads.push(waiting.take() as Waiting);
      this.#byLeader.delete(leader);
      if (waiting.first) this.#byLeader.set(leader, waiting);
      void this.#call(leader, reads);
    }
  };

  async #call(leader: Leader, reads: Waiting[]): Promise<void> {
    this.#callsCount++;
    // The client may be closed. The callers then meet that error in their own calls.
    const isAnswered = await this.#attempt(leader, reads).catch(() => false);
    this.#callsCount--;
    if (isAnswered) return this.#sendReady();
    // In an outage, the waiting reads must not wait for one failed call after another.
    for (const read of reads.concat(...[...this.#byLeader.values()].map((it) => it.all))) read.resolve();
    this.#byLeader.clear();
  }

  /** Returns false if the whole call has failed. Queues the reads again for which the response had no room. */
  async #attempt(leader: Leader, reads: Waiting[]): Promise<boolean> {
    const { nodes } = this;
    const node = nodes.nodeAt(leader);
    const attempt: Attempt<ReadManyResponse__Output> = (at, ...rest) => at.reads.readMany({ reads: reads.map((it) => it.read) }, ...rest);
    const response = await nodes.once(node, attempt, Math.min(FIRST_ATTEMPT_MS, nodes.timeoutMs / 4));
    if (response instanceof Failure) return false;
    nodes.noteLeaders(response.leaders);
    for (const [at, read] of reads.entries()) {
      const result = response.results[at] as ReadResult__Output;
      const error = result.failure && nodes.noteFailure(node, errorIn(result.failure));
      if (error?.isTemporary) read.resolve();
      else if (error) read.reject(error);
      else if (result.lastEntry ?? result.getGroup ?? result.getJobs) read.resolve(result);
      else this.#push(leader, read);
    }
    return true;
  }
}
