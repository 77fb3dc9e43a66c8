// Calls a handler with arrays of jobs, one array at a time. Each job is an ordinary one of a worker, and awaits its batch.
//
// A redelivered job gets a batch of its own, so that it cannot make other jobs fail. After a failure the handler gets single
// jobs, ever more rarely, until one succeeds. So an outage of its database uses up the deliveries of few jobs.
//
// Bad jobs must not look like an outage, so these single jobs, the probes, are spread over the waiting ones. After a success, up to
// `size` redelivered jobs may fail without a pause. An outage then uses up no more deliveries than one failed batch does.

import { Alarm } from "./alarm";
import { refuseUnknown, whole } from "./entry";
import type { Internals } from "./group";
import { callHandler, checkHandler, isFailure, type Job, Reject, Retry, Snooze, settlementOf } from "./job";
import { Unfit } from "./job-state";
import type { Run, Warn } from "./runs";
import { type Names, Worker, type WorkOptions, warnOnConsole } from "./worker";

/** The pause after the second failure in a row. It doubles with each further one. */
const PAUSE_MS_FIRST = 100;
const PAUSE_MS_MAX = 5000;

/** The part of the waiting jobs that lies between two probes. With the golden ratio, each probe is far from all earlier ones. */
const PROBE_STRIDE = 0.618;

export type BatchHandler<J extends Job = Job> = (jobs: J[]) => unknown;

export interface BatchOptions extends Omit<WorkOptions, "concurrency"> {
  /** The most jobs in a batch; 100 by default. */
  size?: number | undefined;
  /** How long a job waits for its batch to fill; 1,000 by default. */
  maxWaitMs?: number | undefined;
}

export async function workInBatches<J extends Job>(
  { nodes, tracing, convert }: Internals<J>,
  names: Names,
  handler: BatchHandler<J>,
  options: BatchOptions,
): Promise<void> {
  const { size = 100, maxWaitMs = 1000, timeoutMs, name, signal, drainTimeoutMs, warn = warnOnConsole, ...rest } = options;
  refuseUnknown(rest);
  checkHandler(handler);
  if (!Number.isInteger(size) || size < 1) throw new RangeError("size must be a whole number of at least 1");
  const handle = (jobs: J[]) => tracing.processing(names, jobs, () => callForAll(handler, jobs));
  const batches = new Batches(handle, size, whole("maxWaitMs", maxWaitMs), warn);
  const worker = new Worker(nodes, names, (run) => batches.add(convert(run.job), run), { concurrency: size, name, signal, timeoutMs, drainTimeoutMs, warn });
  worker.stopping.addEventListener("abort", batches.stop);
  await worker.run();
}

/** Returns the result of each job. The handler may sort its array, so its results are matched to the array's final order. */
async function callForAll<J extends Job>(handler: BatchHandler<J>, jobs: J[]): Promise<unknown[]> {
  const given = [...jobs];
  const returned = await callHandler((it) => allOf(handler(it)), given);
  if (returned === undefined) return [];
  const dropAll = (cause: string) => jobs.map(() => new Unfit(cause));
  const places = new Map(given.map((job, at) => [job, at]));
  if (given.length !== jobs.length || !jobs.every((job) => places.has(job))) return dropAll("the handler has changed its array, which no longer has each job once");
  if (!Array.isArray(returned) || returned.length !== jobs.length) return dropAll("the handler of a batch must return an array with one result for each job");
  return jobs.map((job) => returned[places.get(job) as number]);
}

/** `jobs.map(async ...)` returns before its work is done. */
async function allOf(returning: unknown): Promise<unknown> {
  const returned = await returning;
  if (!Array.isArray(returned)) return returned;
  await Promise.allSettled(returned);
  return Promise.all(returned);
}

interface Waiting<J> {
  job: J;
  run: Run;
  arrivedAt: number;
  resolve(result: unknown): void;
  reject(outcome: unknown): void;
}

class Batches<J extends Job> {
  readonly #new: Waiting<J>[] = [];
  readonly #redelivered: Waiting<J>[] = [];
  readonly #alarm = new Alarm(() => this.#beginDue());
  /** Set while the handler keeps failing. */
  #probeAt?: number;
  #nextPauseMs = 0;
  #probePlace = 0;
  #toleratedFailures = 0;
  #isRunning = false;
  #isStopping = false;

  constructor(
    private readonly handle: (jobs: J[]) => Promise<unknown[]>,
    private readonly size: number,
    private readonly maxWaitMs: number,
    private readonly warn: Warn,
  ) {}

  add(job: J, run: Run): Promise<unknown> {
    // The job's timeout counts only from the start of its batch.
    run.ticksCount = undefined;
    return new Promise((resolve, reject) => {
      (job.deliveries > 1 ? this.#redelivered : this.#new).push({ job, run, arrivedAt: performance.now(), resolve, reject });
      this.#beginDue();
    });
  }

  readonly stop = (): void => {
    this.#isStopping = true;
    this.#alarm.clear();
    this.#beginDue();
  };

  #beginDue(): void {
    if (this.#isRunning) return;
    if (this.#isStopping && this.#probeAt !== undefined) release([...this.#redelivered.splice(0), ...this.#new.splice(0)]);
    const batch = this.#takeDue();
    if (batch.length === 0) return;
    this.#isRunning = true;
    void this.#run(batch).finally(() => {
      this.#isRunning = false;
      this.#beginDue();
    });
  }

  #takeDue(): Waiting<J>[] {
    const [first] = this.#new;
    if (this.#probeAt !== undefined) return this.#isDue(this.#probeAt) ? this.#takeProbe() : [];
    const isReady = first && (this.#new.length >= this.size || this.#isDue(first.arrivedAt + this.maxWaitMs));
    return isReady ? this.#new.splice(0, this.size) : this.#redelivered.splice(0, 1);
  }

  /** One of the jobs that have the most deliveries left. */
  #takeProbe(): Waiting<J>[] {
    if (this.#new.length > 0) return this.#new.splice(0, 1);
    const fewest = this.#redelivered.reduce((least, it) => Math.min(least, it.job.deliveries), Infinity);
    const candidates = this.#redelivered.filter((it) => it.job.deliveries === fewest);
    const place = (this.#probePlace + PROBE_STRIDE) % 1;
    const probe = candidates[Math.floor(place * candidates.length)];
    if (!probe) return [];
    this.#probePlace = place;
    return this.#redelivered.splice(this.#redelivered.indexOf(probe), 1);
  }

  /** Sets the alarm if the time has yet to come. */
  #isDue(at: number): boolean {
    const isDue = this.#isStopping || at <= performance.now();
    if (!isDue) this.#alarm.ringBy(at);
    return isDue;
  }

  async #run(taken: Waiting<J>[]): Promise<void> {
    release(taken.filter((it) => it.run.isLost));
    const batch = taken.filter((it) => !it.run.isLost);
    if (batch.length === 0) return;
    for (const { run } of batch) run.ticksCount = 0;
    // A handler that runs on after its timeout doesn't hold up the next batch.
    const hasFailed = await new Promise<boolean>((resolve, reject) => {
      for (const { run } of batch) run.onTimeout = () => resolve(true);
      this.#handleAll(batch).then(resolve, reject);
    });
    this.#noteOutcome(batch, hasFailed);
  }

  /** Returns whether the handler has failed. */
  async #handleAll(batch: Waiting<J>[]): Promise<boolean> {
    try {
      const results = await this.handle(batch.map((it) => it.job));
      for (const [at, { resolve }] of batch.entries()) resolve(results[at]);
      return false;
    } catch (error) {
      // Only a batch of one shows which job the handler rejects.
      const isRetry = isFailure(error) || (error instanceof Reject && batch.length > 1);
      const outcome = isRetry ? new Retry(settlementOf(error).reason) : error;
      for (const { reject } of batch) reject(outcome);
      if (isFailure(error) && !batch.every((it) => it.run.isLost)) {
        this.warn(`the handler has failed at a batch of ${batch.length} from entry ${batch[0]?.job.id} on`, error);
      }
      return outcome instanceof Retry;
    }
  }

  #noteOutcome(batch: Waiting<J>[], hasFailed: boolean): void {
    if (hasFailed && this.#toleratedFailures > 0 && batch.some((it) => it.job.deliveries > 1)) {
      this.#toleratedFailures--;
      return;
    }
    this.#toleratedFailures = hasFailed ? 0 : this.size;
    this.#probeAt = hasFailed ? performance.now() + this.#nextPauseMs : undefined;
    this.#nextPauseMs = hasFailed ? Math.min(2 * this.#nextPauseMs || PAUSE_MS_FIRST, PAUSE_MS_MAX) : 0;
  }
}

function release(jobs: Waiting<Job>[]): void {
  for (const { reject } of jobs) reject(new Snooze({ delayMs: 0 }));
}
