// The waits of a client for the ends of jobs. A node reports each end. In case it doesn't, one loop for each group reads the jobs'
// states, up to a thousand in a call.
//
// The older an unwatched wait is, the more rarely its job is read. Its interval is a power of two, and it is due at the multiples of that
// interval, so waits that began at different times still share their calls.

import { Alarm, TIMER_MS_MAX } from "./alarm";
import { idOf, jobIdMessage, refuseUnknown, whole } from "./entry";
import { NoOutcome, WaitTimeout, WeirError } from "./errors";
import type { EntryId__Output } from "./generated/weir/v1/EntryId";
import type { GetJobsResponse__Output } from "./generated/weir/v1/GetJobsResponse";
import type { Job__Output } from "./generated/weir/v1/Job";
import { JobState } from "./job-state";
import type { JobWatches } from "./job-watches";
import type { Nodes } from "./nodes";
import type { Names } from "./worker";

const IDS_MAX = 1000;
const INTERVAL_MS_MIN = 4;
const INTERVAL_MS_MAX = 256;

/** How often a job is read although a node will report its end. After a node has failed to, the job is polled for as long. */
const READ_AGAIN_MS = 5000;

/** The least time that a wait allows for reading its job, so that even a wait with a timeout of 0 finds a job that has ended. */
const FIRST_READ_MS = 1000;

const OPEN = new Set(["JOB_STATE_WAITING", "JOB_STATE_RUNNING", "JOB_STATE_RETRYING", "JOB_STATE_PARKED"]);

export interface WaitOptions {
  /** By default there is no limit. */
  timeoutMs?: number | undefined;
  /** Ends the wait with its reason. The job goes on. */
  signal?: AbortSignal | undefined;
}

interface Wait {
  id: EntryId__Output;
  beganAt: number;
  timeoutMs: number;
  isOver: boolean;
  /** When its job is read next. */
  dueAt?: number;
  /** Set while a node watches the job. */
  withdraw?: () => void;
  watchAgainAt: number;
  resolve(state: JobState): void;
  reject(error: unknown): void;
}

interface Sources {
  nodes: Nodes;
  watches: JobWatches;
}

/** The running loops of each client, by the names of stream and group. */
const loops = new WeakMap<Nodes, Map<string, Waits>>();

/** Reads the states of jobs. The reply may omit the last ids, but never the first. */
export async function readJobs(nodes: Nodes, names: Names, ids: EntryId__Output[]): Promise<[Job__Output, ...Job__Output[]]> {
  const { jobs } = await nodes.call<GetJobsResponse__Output>((node, ...rest) => node.groups.getJobs({ ...names, ids }, ...rest), true, names.stream);
  return jobs as [Job__Output, ...Job__Output[]];
}

export async function waitFor(sources: Sources, names: Names, id: string, { timeoutMs, signal, ...rest }: WaitOptions): Promise<JobState> {
  refuseUnknown(rest);
  signal?.throwIfAborted();
  const limitMs = timeoutMs === undefined ? Infinity : whole("timeoutMs", timeoutMs);
  const wait: Wait = { id: jobIdMessage(id), beganAt: performance.now(), timeoutMs: limitMs, isOver: false, watchAgainAt: 0, resolve() {}, reject() {} };
  const outcome = new Promise<JobState>((resolve, reject) => Object.assign(wait, { resolve, reject }));
  const timer = limitMs > TIMER_MS_MAX ? undefined : setTimeout(() => timeOut(wait), Math.max(limitMs, FIRST_READ_MS));
  const abort = () => wait.reject(signal?.reason);
  signal?.addEventListener("abort", abort);
  const waits = waitsOf(sources, names);
  waits.add(wait);
  try {
    return await outcome;
  } finally {
    waits.remove(wait);
    clearTimeout(timer);
    signal?.removeEventListener("abort", abort);
  }
}

function timeOut(wait: Wait): void {
  wait.reject(new WaitTimeout(idOf(wait.id), wait.timeoutMs));
}

function waitsOf({ nodes, watches }: Sources, names: Names): Waits {
  const byGroup = loops.get(nodes) ?? new Map<string, Waits>();
  const key = JSON.stringify([names.stream, names.group]);
  const waits = byGroup.get(key) ?? new Waits(nodes, watches, names, () => byGroup.delete(key));
  loops.set(nodes, byGroup.set(key, waits));
  return waits;
}

class Waits {
  readonly #byDueAt = new Map<number, Set<Wait>>();
  readonly #alarm = new Alarm(() => void this.#readDue());
  #count = 0;
  #isReading = false;

  constructor(
    private readonly nodes: Nodes,
    private readonly watches: JobWatches,
    private readonly names: Names,
    private readonly onIdle: () => void,
  ) {}

  add(wait: Wait): void {
    this.#count++;
    this.#readLater(wait);
  }

  remove(wait: Wait): void {
    wait.isOver = true;
    wait.withdraw?.();
    this.#unschedule(wait);
    if (--this.#count > 0) return;
    this.#alarm.clear();
    this.onIdle();
  }

  #unschedule(wait: Wait): void {
    const waits = wait.dueAt === undefined ? undefined : this.#byDueAt.get(wait.dueAt);
    if (waits?.delete(wait) && waits.size === 0) this.#byDueAt.delete(wait.dueAt as number);
  }

  #readAt(wait: Wait, dueAt: number): void {
    this.#unschedule(wait);
    wait.dueAt = dueAt;
    this.#byDueAt.set(dueAt, (this.#byDueAt.get(dueAt) ?? new Set<Wait>()).add(wait));
    if (!this.#isReading) this.#alarm.ringBy(dueAt);
  }

  async #readDue(): Promise<void> {
    const now = performance.now();
    const times = [...this.#byDueAt.keys()].filter((at) => at <= now);
    const due = times.flatMap((at) => [...(this.#byDueAt.get(at) ?? [])]);
    for (const at of times) this.#byDueAt.delete(at);
    this.#isReading = true;
    while (due.length > 0) await this.#readFirst(due);
    this.#isReading = false;
    if (this.#byDueAt.size > 0) this.#alarm.ringBy(Math.min(...this.#byDueAt.keys()));
  }

  /** Removes from `due` the waits that it has dealt with. */
  async #readFirst(due: Wait[]): Promise<void> {
    try {
      const jobs = await readJobs(this.nodes, this.names, due.slice(0, IDS_MAX).map((wait) => wait.id));
      for (const [at, wait] of due.splice(0, jobs.length).entries()) this.#note(wait, jobs[at] as Job__Output);
    } catch (error) {
      for (const wait of due.splice(0)) {
        if (error instanceof WeirError && error.isTemporary) this.#readLater(wait);
        else wait.reject(error);
      }
    }
  }

  #note(wait: Wait, job: Job__Output): void {
    if (job.keepsOutcomes && OPEN.has(job.state)) {
      if (performance.now() - wait.beganAt >= wait.timeoutMs) timeOut(wait);
      else this.#readLater(wait);
      return;
    }
    const state = new JobState(job);
    if (state.hasEnded) wait.resolve(state);
    else if (job.keepsOutcomes) wait.reject(new NoOutcome(`the group doesn't have job ${state.id}, and has no outcome of it`));
    else wait.reject(new NoOutcome("the group keeps no outcomes; declare it with `keepOutcomesMs`"));
  }

  #readLater(wait: Wait): void {
    if (wait.isOver) return;
    const now = performance.now();
    if (!wait.withdraw && now >= wait.watchAgainAt) this.#watch(wait);
    const wantedMs = Math.min(Math.max((now - wait.beganAt) / 8, INTERVAL_MS_MIN), INTERVAL_MS_MAX);
    // A shorter timeout is noticed only by a read, so such a wait is polled as well.
    const intervalMs = wait.withdraw && wait.timeoutMs >= FIRST_READ_MS ? READ_AGAIN_MS : 2 ** Math.ceil(Math.log2(wantedMs));
    this.#readAt(wait, (Math.floor(now / intervalMs) + 1) * intervalMs);
  }

  #watch(wait: Wait): void {
    wait.withdraw = this.watches.watch(this.names, wait.id, (job) => {
      wait.withdraw = undefined;
      wait.watchAgainAt = performance.now() + READ_AGAIN_MS;
      if (job) this.#note(wait, job);
      else this.#readAt(wait, 0);
    });
  }
}
