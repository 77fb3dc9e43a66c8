// `Group`: declaring and inspecting a consumer group, and working for it.

import { type BatchHandler, type BatchOptions, workInBatches } from "./batches";
import { checkFlags, count, text, checkedOptions, type Entry, refuseUnknown, whole } from "./entry";
import { WeirError } from "./errors";
import type { DeclareGroupResponse__Output } from "./generated/weir/v1/DeclareGroupResponse";
import type { Group__Output } from "./generated/weir/v1/Group";
import type { Job__Output } from "./generated/weir/v1/Job";
import type { Policy } from "./generated/weir/v1/Policy";
import type { Selection as SelectionMessage } from "./generated/weir/v1/Selection";
import { callHandler, checkHandler, cut, type Handler, type Job } from "./job";
import { type JobName, type NameFields, nameFields, shown } from "./job-name";
import { JobState } from "./job-state";
import type { JobWatches } from "./job-watches";
import type { Nodes } from "./nodes";
import type { OpenRequests } from "./open-requests";
import { fieldText, type StoredAs } from "./reading";
import type { Warn } from "./runs";
import { cancelJobs, type ListedJob, listJobs, redrive } from "./selected-jobs";
import { refuseUnset, type Selection, selectionMessage } from "./selection";
import type { SharedReads } from "./shared-reads";
import type { SharedWrites } from "./shared-writes";
import type { Tracing } from "./tracing";
import { readJob, Waiting, type WaitOptions } from "./waits";
import { type Names, Worker, type WorkOptions, warnOnConsole } from "./worker";

/** The options of `XGROUP SETPOLICY`. 0 is no limit. */
export interface PolicyOptions {
  /** 30,000 by default. */
  ackWaitMs?: number | undefined;
  backoffMs?: readonly number[] | undefined;
  maxDeliver?: number | undefined;
  /** With `maxDeliver`, `{STREAM}:dead` by default. */
  deadLetter?: string | undefined;
  /** With `false`, retention and idle time may remove the group's unfinished jobs. */
  protect?: boolean | undefined;
  orderBy?: string | undefined;
  maxPending?: number | undefined;
  jitterPercent?: number | undefined;
  fairBy?: string | undefined;
  perKey?: number | undefined;
  rate?: { deliveries: number; windowMs: number } | undefined;
  maxBacklog?: number | undefined;
  priorityBy?: string | undefined;
  keepOutcomesMs?: number | undefined;
  /** A job that no worker has begun within this time is cancelled. */
  startWithinMs?: number | undefined;
  /** With `orderBy`, a waiting job is cancelled once its key has a newer one. */
  newestWins?: boolean | undefined;
}

/** The fields that each option has in the messages. */
const FIELDS: Record<keyof PolicyOptions, string[]> = {
  ackWaitMs: ["ack_wait_ms"],
  backoffMs: ["backoff_ms"],
  maxDeliver: ["deliveries_max"],
  deadLetter: ["dead_letter_stream"],
  protect: ["protect"],
  orderBy: ["order_by"],
  maxPending: ["pending_max"],
  jitterPercent: ["jitter_percent"],
  fairBy: ["fair_by"],
  perKey: ["per_key"],
  rate: ["rate_deliveries", "rate_window_ms"],
  maxBacklog: ["backlog_max"],
  priorityBy: ["priority_by"],
  keepOutcomesMs: ["keep_outcomes_ms"],
  startWithinMs: ["start_within_ms"],
  newestWins: ["newest_wins"],
};

export interface DeclareOptions extends PolicyOptions {
  /** A new group skips the entries that the stream has already. */
  fromEnd?: boolean | undefined;
  /** Removes finished entries this long after their append. If the stream keeps entries for longer, it goes on doing so. */
  keepFinishedMs?: number | undefined;
  /** Gets the warnings; by default `console.warn`. */
  warn?: Warn | undefined;
}

export interface GroupOptions extends PolicyOptions {
  /** A new group skips the entries that the stream has already. */
  fromEnd?: boolean | undefined;
  /** A group with another policy stays as it is, instead of being an error. */
  existOk?: boolean | undefined;
}

export interface RedriveOptions extends Selection {
  /** Appends entries anew that no longer exist. The stream's other groups skip them. */
  addMissing?: boolean | undefined;
  /** The jobs begin without the values that they have saved. */
  afresh?: boolean | undefined;
}

/** The numbers of a group's entries that are not finished. */
export interface Depth {
  /** Not delivered yet. */
  waiting: number;
  /** With a worker, or waiting for a retry. */
  pending: number;
  /** Given up by this group. While the node is still counting them, the length of the dead-letter stream, which groups may share. */
  dead: number;
}

export interface Internals<J extends Job> {
  nodes: Nodes;
  reads: SharedReads;
  requests: OpenRequests;
  writes: SharedWrites;
  watches: JobWatches;
  tracing: Tracing;
  /** Throws if the job doesn't fit the stream's type. */
  convert(job: Job): J;
  /** The payload of an entry in a typed stream. */
  dataOf(entry: Entry): unknown;
  storedAs: StoredAs;
}

/** For typed streams and the helpers of tests. */
export const INTERNALS = Symbol("internals");

/** Calls a handler as a worker of this group does. */
export function handle<J extends Job>(group: Group<J>, handler: Handler<J>, job: Job): Promise<unknown> {
  const { tracing, convert } = group[INTERNALS];
  return tracing.processing({ stream: group.stream, group: group.name }, job, () => callHandler(handler, convert(job)));
}

/** A consumer group, from `Client.group`. */
export class Group<J extends Job = Job> {
  readonly #internals: Internals<J>;
  readonly #nodes: Nodes;
  readonly #names: Names;

  constructor(internals: Internals<J>, readonly stream: string, readonly name: string) {
    this.#internals = internals;
    this.#nodes = internals.nodes;
    this.#names = { stream: text("stream", stream), group: text("group", name) };
  }

  get [INTERNALS](): Internals<J> {
    return this.#internals;
  }

  /**
   * Creates the group and its stream, or sets these options and keeps all others. It writes nothing if they match, so every
   * worker may call it at its start. A new group gets the dead-letter stream `{STREAM}:dead`.
   */
  async declare(all: DeclareOptions = {}): Promise<this> {
    const { fromEnd = false, keepFinishedMs, warn = warnOnConsole, ...options } = checkedOptions(all, "{ maxDeliver: 5 }");
    checkFlags({ fromEnd });
    const named = Object.entries(FIELDS).filter(([name]) => options[name as keyof PolicyOptions] !== undefined);
    const fields = [...named.flatMap(([, fields]) => fields), ...(options.protect === false ? ["no_protect"] : [])];
    const request = {
      ...this.#names,
      patch: { options: fields, policy: policyOf(this.stream, options) },
      position: fromEnd ? { end: true } : null,
      keepFinishedMs: keepFinishedMs === undefined ? undefined : whole("keepFinishedMs", keepFinishedMs),
    };
    const { warnings } = await this.#nodes.call<DeclareGroupResponse__Output>((node, ...rest) => node.groups.declareGroup(request, ...rest), true);
    for (const warning of warnings) warn(`group ${this.name} of ${this.stream}: ${warning}`);
    return this;
  }

  /** Creates the group and its stream, unless it exists with this policy. */
  async create(all: GroupOptions = {}): Promise<this> {
    const { fromEnd = false, existOk = false, ...options } = checkedOptions(all, "{ maxDeliver: 5 }");
    checkFlags({ fromEnd, existOk });
    const position = fromEnd ? { end: true } : null;
    const request = { ...this.#names, policy: policyOf(this.stream, options), position };
    try {
      await this.#nodes.call((node, ...rest) => node.groups.createGroup(request, ...rest), true);
    } catch (error) {
      if (!(existOk && error instanceof WeirError && error.reason === "GROUP_EXISTS")) throw error;
    }
    return this;
  }

  async depth(): Promise<Depth> {
    const shared = await this.#internals.reads.read(this.stream, { getGroup: this.#names });
    const group = shared?.getGroup ?? (await this.#nodes.call<Group__Output>((node, ...rest) => node.groups.getGroup(this.#names, ...rest), true));
    const dead = Number(group.ownDeadLettersCount ?? group.deadLettersCount);
    return { waiting: Number(group.lag), pending: Number(group.pendingCount), dead };
  }

  /**
   * The state of a job. Without `keepOutcomesMs`, one that has ended is `unknown`. Here and in `wait`, `watch` and `cancel`, `{ requestId }` can
   * stand for the id. Until such a job is due, it is `scheduled`.
   */
  async state(job: JobName): Promise<JobState> {
    return new JobState(await readJob(this.#internals, this.#names, nameFields(job)));
  }

  /**
   * Waits until a job is done, dead or cancelled, through any outage of the cluster. All waits share their calls. Throws
   * `WaitTimeout` after `timeoutMs`, and `NoOutcome` if the job is unknown or the group lacks `keepOutcomesMs`.
   */
  async wait(job: JobName, options: WaitOptions = {}): Promise<JobState> {
    return new Waiting(this.#internals, this.#names, job, options).next();
  }

  /** As `wait`, but it yields the state now, and after each delivery, retry and save. It may skip states, but never the end. */
  async *watch(job: JobName, options: WaitOptions = {}): AsyncGenerator<JobState> {
    const waiting = new Waiting(this.#internals, this.#names, job, options, "0");
    for (let state: JobState | undefined; !state?.hasEnded; ) {
      state = await waiting.next();
      yield state;
    }
  }

  /** The jobs in a `state`, or all but the unknown ones, with the options by which `read` selects entries. The oldest comes first. */
  async *jobs(selection: Selection = {}): AsyncGenerator<ListedJob<J extends { data: infer T } ? T : undefined>> {
    const { dataOf } = this.#internals;
    yield* listJobs(this.#nodes, this.#names, this.#selection(checkedOptions(selection, '{ state: "dead" }')), dataOf as (entry: Entry) => never);
  }

  /**
   * Ends a job that is not done, and returns the state in which it was. After `running`, the work may still happen. A dead job's
   * dead letter is deleted. If a node fails meanwhile, the call is repeated. It may then find that it has already cancelled the job, or
   * throw `UnknownOutcome` if the group keeps no outcomes.
   */
  cancel(job: JobName, options?: { reason?: string | undefined }): Promise<JobState>;
  /** Cancels all jobs that a selection matches now, and returns their number. Without a `state`, those are the jobs that have yet to end. */
  cancel(selection: Selection, options?: { reason?: string | undefined; dryRun?: boolean | undefined }): Promise<number>;
  async cancel(which: JobName | Selection, options: { reason?: string | undefined; dryRun?: boolean | undefined } = {}): Promise<JobState | number> {
    const { reason: stated = "", ...others } = checkedOptions(options, '{ reason: "withdrawn" }');
    const reason = cut(String(stated));
    if (typeof which !== "object" || which === null || "requestId" in which) {
      refuseUnknown(others);
      return this.#cancelOne(nameFields(which), reason);
    }
    const { dryRun = false, ...unknown } = refuseUnset(others);
    refuseUnknown(unknown);
    checkFlags({ dryRun });
    return cancelJobs(this.#nodes, { ...this.#names, selection: this.#selection(refuseUnset(checkedOptions(which, '{ state: "waiting" }'))), reason, dryRun });
  }

  async #cancelOne(job: NameFields, reason: string): Promise<JobState> {
    const request = { ...this.#names, ...job, reason };
    const earlier = this.#internals.requests.endOf(this.stream, job.request);
    if (earlier) await earlier;
    const before = await this.#internals.writes.write<Job__Output>({
      stream: this.stream,
      name: `job ${shown(job)} ${this.name}`,
      message: { cancelJob: request },
      bytes: reason.length,
      responseIn: (result) => result.cancelJob,
      attempt: (node, ...rest) => node.groups.cancelJob(request, ...rest),
      // A group without outcomes forgets a job that an earlier attempt has cancelled, and that job may be running.
      repeatable: (found) => found.state !== "JOB_STATE_UNKNOWN",
    });
    return new JobState(before);
  }

  /**
   * Gives its dead letters back to the group: all, or those of a selection as for `jobs`. Throws `LettersKept` if some stay, because their
   * entries no longer exist.
   */
  async redrive(options: RedriveOptions = {}): Promise<{ redriven: number; kept: number }> {
    const { addMissing = false, afresh = false, ...selection } = checkedOptions(options, "{ addMissing: true }");
    checkFlags({ addMissing, afresh });
    return redrive(this.#nodes, { ...this.#names, selection: this.#selection(refuseUnset(selection)), addMissing, afresh });
  }

  #selection({ having, ...others }: Selection): SelectionMessage {
    return selectionMessage({ ...others, having: having === undefined ? having : fieldText("having", having, this.#internals.storedAs) });
  }

  /**
   * Runs `handler` for each entry, until SIGTERM, Ctrl-C or `signal`. Then it takes no more entries, gives back those that no
   * handler has begun, and lets the others finish.
   *
   * A delivery is extended for as long as its handler runs, so that must not block the event loop.
   * A return acknowledges the entry, and a group with `keepOutcomesMs` keeps its value as JSON. An exception is the reason for a
   * retry. The worker waits out any outage of the cluster.
   */
  async work(handler: Handler<J>, options: WorkOptions = {}): Promise<void> {
    checkHandler(handler);
    await new Worker(this.#nodes, this.#names, ({ job }) => handle(this, handler, job), options).run();
  }

  /**
   * As `work`, with an array of jobs once there are `size` of them or the first has waited `maxWaitMs`. The handler's outcome
   * counts for all of them. After a failure each comes again alone, so a bad one fails only itself. While the handler keeps
   * failing, it gets single jobs, with pauses of up to 5 s. To give the jobs results, return an array with one for each.
   */
  async workInBatches(handler: BatchHandler<J>, options: BatchOptions = {}): Promise<void> {
    await workInBatches(this.#internals, this.#names, handler, options);
  }
}

function policyOf(stream: string, options: PolicyOptions): Policy {
  const { ackWaitMs = 30_000, backoffMs = [], maxDeliver, deadLetter, protect, startWithinMs, newestWins, ...others } = options;
  const { orderBy, maxPending, jitterPercent, fairBy, perKey, rate, maxBacklog, priorityBy, keepOutcomesMs, ...rest } = others;
  refuseUnknown(rest);
  // Null would clear the option of a group that is in use.
  for (const [name, value] of Object.entries(options)) if (value === null) throw new TypeError(`${name} is null; leave it out, or give 0 or "" for none`);
  for (const [name, value] of Object.entries({ deadLetter, orderBy, fairBy, priorityBy })) if (value !== undefined && value !== "") text(name, value);
  checkFlags({ newestWins: newestWins ?? false, protect: protect ?? false });
  const usualDeadLetter = stream.includes("}") ? `${stream}:dead` : `{${stream}}:dead`;
  // Unset, these parts accept what an operator has added.
  const unlessEmpty = <T extends object>(part: T) => (Object.values(part).some(Boolean) ? part : null);
  return {
    ackWaitMs: whole("ackWaitMs", ackWaitMs),
    backoffMs: backoffMs.map((ms) => whole("backoffMs", ms)),
    deliveriesMax: count("maxDeliver", maxDeliver, 2 ** 32 - 1),
    deadLetterStream: deadLetter ?? (maxDeliver ? usualDeadLetter : ""),
    protect,
    noProtect: protect === false || undefined,
    startWithinMs: startWithinMs === undefined ? undefined : whole("startWithinMs", startWithinMs),
    newestWins,
    controls: unlessEmpty({ orderBy, pendingMax: count("maxPending", maxPending), jitterPercent: count("jitterPercent", jitterPercent, 100) }),
    quotas: unlessEmpty({
      fairBy,
      perKey: count("perKey", perKey),
      rateDeliveries: rate && count("rate.deliveries", Number(rate.deliveries)),
      rateWindowMs: rate && whole("rate.windowMs", Number(rate.windowMs)),
      backlogMax: count("maxBacklog", maxBacklog),
    }),
    jobOptions: unlessEmpty({ priorityBy, keepOutcomesMs: whole("keepOutcomesMs", keepOutcomesMs) }),
  };
}
