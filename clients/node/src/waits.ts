// The waits of a client for the ends and changes of jobs. A node reports each. In case it doesn't, one loop for each group reads the jobs'
// states, up to a thousand in a call.
//
// The older an unwatched wait is, the more rarely its job is read. Its interval is a power of two, and it is due at the multiples of that
// interval, so waits that began at different times still share their calls.

import { onAbort } from "./abort";
import { Alarm, TIMER_MS_MAX } from "./alarm";
import { checkedOptions, refuseUnknown, whole } from "./entry";
import { NoOutcome, WaitTimeout, WeirError } from "./errors";
import type { EntryId__Output } from "./generated/weir/v1/EntryId";
import type { GetJobsResponse__Output } from "./generated/weir/v1/GetJobsResponse";
import type { Job__Output } from "./generated/weir/v1/Job";
import { type JobName, type NameFields, nameFields, shown } from "./job-name";
import { JobState } from "./job-state";
import type { JobWatches } from "./job-watches";
import type { Nodes } from "./nodes";
import type { OpenRequests } from "./open-requests";
import type { SharedReads } from "./shared-reads";
import type { Names } from "./worker";

const IDS_MAX = 1000;
const INTERVAL_MS_MIN = 4;
const INTERVAL_MS_MAX = 256;

/** How often a job is read although a node will report its end. After a node has failed to, the job is polled for as long. */
const READ_AGAIN_MS = 5000;

/** The least time that a wait allows for reading its job, so that even a wait with a timeout of 0 finds a job that has ended. */
const FIRST_READ_MS = 1000;

/** The least time between two reads of a job that no node can report yet. */
const READ_PAUSE_MS_MIN = 50;

const CLOSED = new Set(["JOB_STATE_DONE", "JOB_STATE_DEAD", "JOB_STATE_CANCELLED", "JOB_STATE_UNKNOWN"]);

export interface WaitOptions {
  /** By default there is no limit. */
  timeoutMs?: number | undefined;
  /** Ends the wait with its reason. The job goes on. */
  signal?: AbortSignal | undefined;
}

interface Wait {
  of: Waiting;
  isOver: boolean;
  /** Ends whatever works for it. */
  leave?: () => void;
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
  reads: SharedReads;
  requests: OpenRequests;
  watches: JobWatches;
}

/** The running loops of each client, by the names of stream and group. */
const loops = new WeakMap<Nodes, Map<string, Waits>>();

/** Reads the states of jobs. The reply may omit the last ids, but never the first. */
export async function readJobs(nodes: Nodes, names: Names, ids: EntryId__Output[]): Promise<[Job__Output, ...Job__Output[]]> {
  const { jobs } = await nodes.call<GetJobsResponse__Output>((node, ...rest) => node.groups.getJobs({ ...names, ids }, ...rest), true, names.stream);
  return jobs as [Job__Output, ...Job__Output[]];
}

export async function readJob({ nodes, reads, requests }: Sources, names: Names, { id, request }: NameFields): Promise<Job__Output> {
  const earlier = requests.endOf(names.stream, request);
  if (earlier) await earlier;
  const getJobs = { ...names, ids: id ? [id] : [], request };
  const shared = (await reads.read(names.stream, { getJobs }))?.getJobs?.jobs[0];
  return shared ?? ((await nodes.call<GetJobsResponse__Output>((node, ...rest) => node.groups.getJobs(getJobs, ...rest), true, names.stream)).jobs[0] as Job__Output);
}

/** A wait for a job's end, or the waits of a watch for its changes. */
export class Waiting {
  /** A request is replaced by the job's id once that is known, since the stream may forget the request. */
  #job: NameFields;
  readonly #signal: AbortSignal | undefined;
  readonly beganAt = performance.now();
  readonly timeoutMs: number;

  /** `seenVersion` is the version that a watch has last returned; at first "0", which no job has. A plain wait has none. */
  constructor(private readonly sources: Sources, private readonly names: Names, job: JobName, options: WaitOptions, public seenVersion?: string) {
    const { timeoutMs, signal, ...rest } = checkedOptions(options, "{ timeoutMs: 30_000 }");
    refuseUnknown(rest);
    this.#job = nameFields(job);
    this.#signal = signal;
    this.timeoutMs = timeoutMs === undefined ? Infinity : whole("timeoutMs", timeoutMs);
  }

  async next(): Promise<JobState> {
    const signal = this.#signal;
    signal?.throwIfAborted();
    const wait: Wait = { of: this, isOver: false, watchAgainAt: 0, resolve() {}, reject() {} };
    const outcome = new Promise<JobState>((resolve, reject) => Object.assign(wait, { resolve, reject }));
    const leftMs = this.beganAt + Math.max(this.timeoutMs, FIRST_READ_MS) - performance.now();
    const timer = leftMs > TIMER_MS_MAX ? undefined : setTimeout(() => wait.reject(this.#timeoutError()), Math.max(leftMs, 0));
    const ignoreSignal = signal && onAbort(signal, () => wait.reject(signal.reason));
    this.#begin(wait).catch(wait.reject);
    try {
      return await outcome;
    } finally {
      wait.isOver = true;
      wait.leave?.();
      clearTimeout(timer);
      ignoreSignal?.();
    }
  }

  get id(): EntryId__Output | undefined {
    return this.#job.id;
  }

  /** Reads the job until a node can be asked to report it. That needs its id, and for a watch a version. */
  async #begin(wait: Wait): Promise<void> {
    while (!this.id || this.seenVersion === "0") {
      const job = await readJob(this.sources, this.names, this.#job).catch((error) => {
        if (!(error instanceof WeirError && error.isTemporary)) throw error;
      });
      if (wait.isOver) return;
      const state = job && this.stateIn(job);
      if (state) return wait.resolve(state);
      if (job?.id) break;
      const pauseMs = Math.min(Math.max(Number(job?.dueInMs ?? 0), READ_PAUSE_MS_MIN), READ_AGAIN_MS);
      await new Promise((resume) => {
        const timer = setTimeout(resume, pauseMs);
        wait.leave = () => clearTimeout(timer);
      });
    }
    const waits = waitsOf(this.sources, this.names);
    wait.leave = () => waits.remove(wait);
    waits.add(wait);
  }

  /** Undefined if the wait goes on. Throws if its time is over, or no outcome can come. */
  stateIn(job: Job__Output): JobState | undefined {
    if (job.id) this.#job = { id: job.id };
    if (job.keepsOutcomes && !CLOSED.has(job.state)) {
      if (this.seenVersion !== undefined && this.seenVersion !== job.version) {
        this.seenVersion = job.version;
        return new JobState(job);
      }
      if (performance.now() - this.beganAt >= this.timeoutMs) throw this.#timeoutError();
      return undefined;
    }
    const state = new JobState(job);
    if (state.hasEnded) return state;
    if (job.keepsOutcomes) throw new NoOutcome(`the group doesn't have job ${shown(this.#job)}, and has no outcome of it`);
    throw new NoOutcome("the group keeps no outcomes; declare it with `keepOutcomesMs`");
  }

  #timeoutError(): WaitTimeout {
    return new WaitTimeout(shown(this.#job), this.timeoutMs);
  }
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
      const jobs = await readJobs(this.nodes, this.names, due.slice(0, IDS_MAX).map((wait) => wait.of.id as EntryId__Output));
      for (const [at, wait] of due.splice(0, jobs.length).entries()) this.#note(wait, jobs[at] as Job__Output);
    } catch (error) {
      for (const wait of due.splice(0)) {
        if (error instanceof WeirError && error.isTemporary) this.#readLater(wait);
        else wait.reject(error);
      }
    }
  }

  #note(wait: Wait, job: Job__Output): void {
    // A read that was under way must not change a watch that has gone on to its next wait.
    if (wait.isOver) return;
    try {
      const state = wait.of.stateIn(job);
      wait.isOver = state !== undefined;
      if (state) wait.resolve(state);
      else this.#readLater(wait);
    } catch (error) {
      wait.reject(error);
    }
  }

  #readLater(wait: Wait): void {
    if (wait.isOver) return;
    const now = performance.now();
    if (!wait.withdraw && now >= wait.watchAgainAt) this.#watch(wait);
    const wantedMs = Math.min(Math.max((now - wait.of.beganAt) / 8, INTERVAL_MS_MIN), INTERVAL_MS_MAX);
    // A shorter timeout is noticed only by a read, so such a wait is polled as well.
    const intervalMs = wait.withdraw && wait.of.timeoutMs >= FIRST_READ_MS ? READ_AGAIN_MS : 2 ** Math.ceil(Math.log2(wantedMs));
    this.#readAt(wait, (Math.floor(now / intervalMs) + 1) * intervalMs);
  }

  #watch(wait: Wait): void {
    wait.withdraw = this.watches.watch(this.names, wait.of, (job) => {
      wait.withdraw = undefined;
      wait.watchAgainAt = performance.now() + READ_AGAIN_MS;
      if (job) this.#note(wait, job);
      else this.#readAt(wait, 0);
    });
  }
}
