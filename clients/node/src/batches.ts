// Calls a handler with arrays of jobs, one array at a time. Each job is an ordinary one of a worker, and awaits its batch.

import { TIMER_MS_MAX } from "./alarm";
import { refuseUnknown, whole } from "./entry";
import { callHandler, checkHandler, isFailure, type Job, Reject, Retry, settlementOf } from "./job";
import type { Nodes } from "./nodes";
import type { Warn } from "./runs";
import { type Names, Worker, type WorkOptions, warnOnConsole } from "./worker";

export type BatchHandler = (jobs: Job[]) => unknown;

export interface BatchOptions extends Omit<WorkOptions, "concurrency" | "timeoutMs"> {
  /** The most jobs in a batch; 100 by default. */
  size?: number;
  /** How long a job waits for its batch to fill; 1,000 by default. */
  maxWaitMs?: number;
}

export async function workInBatches(nodes: Nodes, names: Names, handler: BatchHandler, options: BatchOptions): Promise<void> {
  const { size = 100, maxWaitMs = 1000, name, signal, drainTimeoutMs, warn = warnOnConsole, ...rest } = options;
  refuseUnknown(rest);
  checkHandler(handler);
  if (!Number.isInteger(size) || size < 1) throw new RangeError("size must be a whole number of at least 1");
  const batches = new Batches(handler, size, Math.min(whole("maxWaitMs", maxWaitMs), TIMER_MS_MAX), warn);
  const worker = new Worker(nodes, names, batches.add, { concurrency: size, name, signal, drainTimeoutMs, warn });
  worker.stopping.addEventListener("abort", batches.flush);
  await worker.run();
}

class Batches {
  #gathered: { job: Job; follow(outcome: Promise<void>): void }[] = [];
  #timer?: NodeJS.Timeout;
  /** Resolves when the handler has ended for all batches so far. */
  #handled = Promise.resolve();

  constructor(private readonly handler: BatchHandler, private readonly size: number, private readonly maxWaitMs: number, private readonly warn: Warn) {}

  /** A redelivered job gets a batch of its own, so that it cannot make other jobs fail. */
  readonly add = (job: Job): Promise<void> =>
    new Promise((follow) => {
      const isAlone = job.deliveries > 1;
      if (isAlone) this.flush();
      this.#gathered.push({ job, follow });
      if (isAlone || this.#gathered.length === this.size) this.flush();
      else this.#timer ??= setTimeout(this.flush, this.maxWaitMs);
    });

  readonly flush = (): void => {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    const batch = this.#gathered.splice(0);
    const outcome = this.#handled.then(() => this.#handle(batch.map((it) => it.job).filter((job) => !job.signal.aborted)));
    this.#handled = outcome.catch(() => {});
    for (const { follow } of batch) follow(outcome);
  };

  async #handle(jobs: Job[]): Promise<void> {
    try {
      const result = jobs.length > 0 && (await callHandler(this.handler, [...jobs]));
      // `jobs.map(async ...)` returns before its work is done.
      if (Array.isArray(result)) await Promise.allSettled(result).then(() => Promise.all(result));
    } catch (error) {
      if (isFailure(error)) this.warn(`the handler has failed at a batch of ${jobs.length} from entry ${jobs[0]?.id} on`, error);
      // Only a batch of one shows which job the handler rejects.
      const isRetry = isFailure(error) || (error instanceof Reject && jobs.length > 1);
      throw isRetry ? new Retry(settlementOf(error).reason) : error;
    }
  }
}
