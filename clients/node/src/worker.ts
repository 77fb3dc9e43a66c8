// Runs a handler for each delivery.
//
// Deliveries come over `Consume`, with credit only for handlers that are free. A batch of settlements goes in the
// same message as its credit. If that call fails or is slow, the batch goes by `Settle`, which any node takes, and which may be
// repeated. Two batches may be under way, so that some handlers run while the jobs of others are settled.

import { hostname } from "node:os";
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import { status } from "@grpc/grpc-js";
import { onAbort } from "./abort";
import { Alarm, TIMER_MS_MAX } from "./alarm";
import { ConsumeCall } from "./consume-call";
import { idMessage, idOf, refuseUnknown, whole } from "./entry";
import { WeirError } from "./errors";
import type { ConsumeResponse__Output } from "./generated/weir/v1/ConsumeResponse";
import type { Leader__Output } from "./generated/weir/v1/Leader";
import type { Settlement } from "./generated/weir/v1/Settlement";
import type { SettleResponse__Output } from "./generated/weir/v1/SettleResponse";
import type { SettleResult__Output } from "./generated/weir/v1/SettleResult";
import { isFailure, Job, settlementOf } from "./job";
import { acknowledgement } from "./job-state";
import { MESSAGE_BYTES_MAX, type Node } from "./node";
import { type Attempt, type Nodes, pauseMs } from "./nodes";
import { type Batch, type Run, Runs, type States, TIMEOUT_TICKS, type Warn } from "./runs";
import { stopAtSignals } from "./signals";
import { Silence } from "./silence";
import { readJobs } from "./waits";

/** Once handlers have blocked the event loop for this time, the next one waits until the settlements and extensions are done. */
const BLOCKING_MS = 50;
const SETTLING_WAIT_MS_MAX = 250;

/** The most batches of settlements under way. */
const BATCHES_MAX = 2;

/** The first half of the handlers is settled separately only if it takes this long. Otherwise the additional commit costs more than it saves. */
const HALF_MS_MIN = 1;

export interface Names {
  stream: string;
  group: string;
}

export interface WorkOptions {
  /** The most handlers at a time; 1 by default. */
  concurrency?: number | undefined;
  /** The name of the consumer; by default that of the host. */
  name?: string | undefined;
  /** Stops the worker, which then leaves SIGTERM and Ctrl-C to you. */
  signal?: AbortSignal | undefined;
  /** A handler that takes longer has failed, and its job's `signal` is aborted. By default there is no limit. */
  timeoutMs?: number | undefined;
  /** How long a stopping worker waits for its handlers; 25,000 by default. */
  drainTimeoutMs?: number | undefined;
  /** Gets failed handlers, lost entries and outages; by default `console.warn`. */
  warn?: Warn | undefined;
}

type Handle = (run: Run) => Promise<unknown>;

const NO_STATES: States = new Map();

export const warnOnConsole: Warn = (message, ...cause) => console.warn("weir:", message, ...cause);

export class Worker {
  readonly #options: { [K in Exclude<keyof WorkOptions, "signal">]-?: NonNullable<WorkOptions[K]> } & WorkOptions;
  readonly #runs: Runs;
  readonly #stopping = new AbortController();
  /** Aborted when a stopping worker waits no longer. */
  readonly #drainEnded = new AbortController();
  readonly #alarm = new Alarm(() => this.#checkTimes());
  #drainEndsAt = Infinity;
  /** Once all handlers of a stopping worker have ended, its settlements have the client's timeout. */
  #settlingEndsAt = Infinity;
  #isReceiving = true;
  /** Ends the wait of the loop that settles. */
  #wake = () => {};
  /** Called when that loop has nothing to send. */
  #onSettled = () => {};
  /** Resolves when all handlers so far were called. */
  #starting = Promise.resolve();
  /** For how long handlers have blocked the event loop since all settlements were last answered. */
  #blockedMs = 0;
  #batchesCount = 0;
  #call?: ConsumeCall;
  /** Whether that call is ending, so that the worker can go on at its stream's leader. */
  #isMoving = false;
  readonly #silence = new Silence();
  #failure: unknown;

  constructor(private readonly nodes: Nodes, private readonly names: Names, private readonly handle: Handle, options: WorkOptions) {
    const { concurrency = 1, name = hostname(), signal, timeoutMs, drainTimeoutMs = 25_000, warn = warnOnConsole, ...rest } = options;
    refuseUnknown(rest);
    if (!Number.isInteger(concurrency) || concurrency < 1) throw new RangeError("concurrency must be a whole number of at least 1");
    const times = { timeoutMs: whole("timeoutMs", timeoutMs) || Infinity, drainTimeoutMs: whole("drainTimeoutMs", drainTimeoutMs) };
    this.#options = { concurrency, name, signal, warn, ...times };
    this.#runs = new Runs(warn);
  }

  /** Aborted when the worker takes no more entries. */
  get stopping(): AbortSignal {
    return this.#stopping.signal;
  }

  async run(): Promise<void> {
    const { signal, timeoutMs } = this.#options;
    if (signal?.aborted) return;
    const stopListening = signal ? onAbort(signal, this.#stop) : stopAtSignals(this.#stop);
    const received = () => {
      this.#isReceiving = false;
      this.#wake();
    };
    const tick = () => {
      this.#runs.tick(performance.now(), timeoutMs);
      this.#wake();
    };
    const ticks = setInterval(tick, Math.min(Math.ceil(timeoutMs / TIMEOUT_TICKS), TIMER_MS_MAX));
    await Promise.all([this.#receive().catch(this.#fail).then(received), this.#settleAll()]);
    stopListening();
    clearInterval(ticks);
    this.#alarm.clear();
    if (this.#failure) throw this.#failure;
  }

  readonly #stop = (): void => {
    if (this.#stopping.signal.aborted) return;
    this.#stopping.abort();
    this.#call?.stop();
    this.#runs.beginDraining(performance.now());
    this.#drainEndsAt = performance.now() + this.#options.drainTimeoutMs;
    this.#alarm.ringBy(Math.min(this.#drainEndsAt, this.#runs.extendAt));
  };

  /** Stops for an error that waiting can't mend. */
  readonly #fail = (error: unknown): void => {
    this.#failure ??= error;
    if (error instanceof WeirError && error.code === status.NOT_FOUND) this.#runs.cancelAll();
    this.#stop();
  };

  #checkTimes(): void {
    if (performance.now() >= this.#drainEndsAt) {
      this.#drainEndsAt = Infinity;
      this.#runs.giveUpAll();
      this.#drainEnded.abort();
    }
    this.#alarm.ringBy(this.#drainEndsAt);
    this.#wake();
  }

  async #receive(): Promise<void> {
    const stopping = this.#stopping.signal;
    for (let failures = 0; !stopping.aborted; failures++) {
      const node = this.nodes.nodeFor(this.names.stream);
      try {
        await this.#consumeAt(node);
        if (this.#isMoving) continue;
        if (!stopping.aborted) throw new WeirError("the node has not answered settlements in time");
      } catch (failure) {
        if (stopping.aborted) return;
        const error = this.nodes.noteFailure(node, failure);
        if (!error.isTemporary) throw error;
        this.#options.warn(`cannot receive from ${node.address}, trying again: ${error.message}`);
      }
      await sleep(pauseMs(failures), undefined, { signal: stopping }).catch(() => {});
    }
  }

  get #freeCount(): number {
    return Math.max(this.#options.concurrency - this.#runs.placesCount, 0);
  }

  async #consumeAt(node: Node): Promise<void> {
    this.#isMoving = false;
    const connection = await this.nodes.reserve(node);
    const first = { ...this.names, consumer: this.#options.name, creditEntries: this.#freeCount, messageBytesMax: MESSAGE_BYTES_MAX };
    const watching = { watchTokens: true, heldTokens: this.#runs.tokens };
    try {
      if (this.stopping.aborted) return;
      this.#call = new ConsumeCall(this.nodes.watch(node, connection.stubs.groups.consume(this.nodes.metadataFor(node))), { ...first, ...watching });
      const take = (response: ConsumeResponse__Output) => {
        if (response.leader) this.#followLeader(node, response.leader);
        if (response.deliveries.length + response.revokedTokens.length > 0) this.#accept(response);
      };
      await this.#call.receive(take, this.#silence, this.#drainEnded.signal);
    } finally {
      this.#call = undefined;
      connection.openCallsCount--;
    }
  }

  /** Stops the call at `node` if the client reaches the leader elsewhere. The handlers run on, and their tokens stay valid. */
  #followLeader(node: Node, named: Leader__Output): void {
    this.nodes.noteLeaders([named]);
    if ((this.nodes.leaderOf(String(this.names.stream)) ?? node) === node) return;
    this.#isMoving = true;
    this.#call?.stop();
  }

  #accept({ deliveries, ackWaitMs: stated, retryRules: rules, revokedTokens }: ConsumeResponse__Output): void {
    const now = performance.now();
    if (revokedTokens.length > 0) this.#runs.revoke(new Set(revokedTokens), now);
    const ackWaitMs = Number(stated) || Infinity;
    const taken = deliveries.map((it) => this.#runOf(it, rules, ackWaitMs, now)).filter((run) => this.#runs.take(run));
    this.#starting = this.#starting.then(() => this.#start(taken));
    this.#wake();
  }

  /** It is a method of its own so that the job's closure keeps no other job of its response in memory. */
  #runOf(message: ConsumeResponse__Output["deliveries"][number], rules: ConsumeResponse__Output["retryRules"], ackWaitMs: number, now: number): Run {
    // A third of the time leaves two thirds for a failover.
    const extendEveryMs = ackWaitMs / 3;
    const lost = new AbortController();
    const job = new Job(message, lost, (value) => this.#save(run, value));
    const { token } = message;
    const delivery = { token, count: job.deliveries, rules, extendEveryMs, extendAt: now + extendEveryMs, ackWaitMs, extendedAt: now, wasLate: false, wasRefused: false };
    const run: Run = { job, delivery, ticksCount: undefined, lost, isLost: false, savesCount: 0 };
    return run;
  }

  #save(run: Run, value: Buffer): Promise<void> {
    this.#wake();
    return this.#runs.save(run, value);
  }

  async #start(runs: Run[]): Promise<void> {
    const half = Math.ceil(this.#options.concurrency / 2);
    const beganAt = performance.now();
    for (const [at, run] of runs.entries()) {
      // The settlements of the first half leave before the second half keeps the event loop busy. The halves then take turns.
      if (at === half && performance.now() - beganAt >= HALF_MS_MIN) await nextTurn().then(() => nextTurn());
      if (run.isLost || this.#stopping.signal.aborted) {
        this.#runs.end(run, { action: "RELEASE" });
        this.#wake();
        continue;
      }
      run.ticksCount = 0;
      const calledAt = performance.now();
      this.#handle(run).catch(this.#fail);
      this.#blockedMs += performance.now() - calledAt;
      if (this.#blockedMs < BLOCKING_MS) continue;
      await new Promise<void>((resolve) => {
        this.#onSettled = resolve;
        setTimeout(resolve, SETTLING_WAIT_MS_MAX).unref();
        this.#wake();
      });
      this.#blockedMs = 0;
    }
  }

  async #handle(run: Run): Promise<void> {
    try {
      const returned = await this.handle(run);
      this.#runs.end(run, acknowledgement(run.job.id, returned, run.delivery.rules, this.#options.warn));
    } catch (error) {
      this.#runs.end(run, settlementOf(error));
      if (isFailure(error) && !run.isLost) this.#options.warn(`the handler has failed at entry ${run.job.id}`, error);
    } finally {
      this.#wake();
    }
  }

  /** Ends when no delivery is left, and none can come. */
  async #settleAll(): Promise<void> {
    const runs = this.#runs;
    while (this.#isReceiving || !runs.isEmpty || this.#batchesCount > 0) {
      if (this.stopping.aborted && runs.running.size === 0) {
        this.#settlingEndsAt = Math.min(this.#settlingEndsAt, performance.now() + this.nodes.timeoutMs);
      }
      const batch = this.#batchesCount < BATCHES_MAX ? runs.nextBatch(performance.now()) : [];
      if (batch.length > 0) {
        void this.#send(batch);
        continue;
      }
      if (this.#batchesCount < BATCHES_MAX) {
        this.#call?.offer(this.#freeCount);
        this.#alarm.ringBy(runs.extendAt);
      }
      if (this.#batchesCount === 0) {
        this.#blockedMs = 0;
        this.#onSettled();
      }
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
      // The handlers that end in this turn of the event loop share a batch.
      await nextTurn();
    }
  }

  async #send(batch: Batch): Promise<void> {
    this.#batchesCount++;
    try {
      const settlements = batch.map((it) => it.settlement);
      const results = (await this.#call?.settle(this.#freeCount, settlements)) ?? (await this.#settleAnywhere(settlements));
      const refused = batch.filter(({ run }, at) => results[at] === "NOT_YOURS" && !run.isLost);
      const states = refused.length > 0 ? await this.#statesOf(refused) : NO_STATES;
      const now = performance.now();
      for (const [at, item] of batch.entries()) this.#runs.noteResult(item, results[at], states, now);
    } catch (error) {
      this.#fail(error);
    }
    this.#batchesCount--;
    this.#wake();
  }

  /** Reads the jobs' states, which tell a cancelled job from one that another worker has. Returns none if the read fails. */
  async #statesOf(refused: Batch): Promise<States> {
    const jobs = await readJobs(this.nodes, this.names, refused.map(({ run }) => idMessage(run.job.id))).catch(() => []);
    return new Map(jobs.map((job) => [idOf(job.id), job.state]));
  }

  async #settleAnywhere(settlements: Settlement[]): Promise<SettleResult__Output[]> {
    const request = { ...this.names, settlements };
    const attempt: Attempt<SettleResponse__Output> = (node, ...rest) => node.groups.settle(request, ...rest);
    for (;;) {
      const deadline = Math.min(performance.now() + this.nodes.timeoutMs, this.#settlingEndsAt);
      try {
        return (await this.nodes.callAtOnce(attempt, true, this.names.stream, deadline)).results;
      } catch (error) {
        if (deadline >= this.#settlingEndsAt || !(error instanceof WeirError && error.isTemporary)) throw error;
        this.#options.warn(`cannot settle, trying again: ${error.message}`);
      }
    }
  }
}
