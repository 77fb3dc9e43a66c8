// `Batcher`: gathers small calls by leader, and decides when their next batch leaves.

import { Fifo } from "./fifo";
import type { Leader } from "./leaders";

/** The most reads or writes in a batch: as many as a node accepts. */
export const BATCH_COUNT_MAX = 1000;

/** With so many batches under way, further calls gather. With only one, a shard without a leader would hold up all others. */
const BATCHES_MAX = 4;

export class Batcher<T> {
  /** The leader that has waited longest is the first. */
  readonly #byLeader = new Map<Leader, Fifo<T>>();
  #batchesCount = 0;
  #isSendingDue = false;

  /** `send` takes the items of its batch before its first `await`. It resolves when another batch may take its place. */
  constructor(private readonly send: (leader: Leader, waiting: Fifo<T>) => Promise<unknown>) {}

  /** The items of this turn of the event loop share a batch. */
  push(leader: Leader, item: T): void {
    const waiting = this.#byLeader.get(leader) ?? new Fifo();
    waiting.push(item);
    this.#byLeader.set(leader, waiting);
    this.#sendSoon();
  }

  takeAll(): T[] {
    const all = [...this.#byLeader.values()].flatMap((it) => it.all);
    this.#byLeader.clear();
    return all;
  }

  #sendSoon(): void {
    if (!this.#isSendingDue) setImmediate(this.#sendReady);
    this.#isSendingDue = true;
  }

  readonly #sendReady = (): void => {
    this.#isSendingDue = false;
    for (const [leader, waiting] of this.#byLeader) {
      if (this.#batchesCount === BATCHES_MAX) return;
      this.#batchesCount++;
      void this.send(leader, waiting).then(this.#freePlace);
      this.#byLeader.delete(leader);
      if (waiting.first) this.#byLeader.set(leader, waiting);
    }
  };

  readonly #freePlace = (): void => {
    this.#batchesCount--;
    if (this.#byLeader.size > 0) this.#sendSoon();
  };
}
