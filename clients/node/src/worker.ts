// Runs a handler for each delivery.
//
// Deliveries come over `Consume`, with credit only for handlers that are free. Settlements go by `Settle`, which any node takes,
// and which may be repeated. One batch of them is under way at a time, and its credit is granted as it is sent, so that the node
// can commit both at once.

import { hostname } from "node:os";
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import type { ClientDuplexStream } from "@grpc/grpc-js";
import { refuseUnknown, whole } from "./entry";
import { WeirError } from "./errors";
import type { ConsumeRequest } from "./generated/weir/v1/ConsumeRequest";
import type { ConsumeResponse__Output } from "./generated/weir/v1/ConsumeResponse";
import type { SettleResponse__Output } from "./generated/weir/v1/SettleResponse";
import { type Handler, isFailure, Job, settlementOf } from "./job";
import { MESSAGE_BYTES_MAX, type Node } from "./node";
import { type Nodes, pauseMs } from "./nodes";
import { cancelledAtEnd } from "./reading";
import { type Batch, type Run, Runs, type Warn } from "./runs";
import { stopAtSignals } from "./signals";

/** `setTimeout` takes a longer time for 1 ms. */
const TIMER_MS_MAX = 2 ** 31 - 1;

export interface Names {
  stream: string;
  group: string;
}

export interface WorkOptions {
  /** The most handlers at a time; 1 by default. */
  concurrency?: number;
  /** The name of the consumer; by default that of the host. */
  name?: string;
  /** Stops the worker, which then leaves SIGTERM and Ctrl-C to you. */
  signal?: AbortSignal;
  /** A handler that takes longer has failed, and its job's `signal` is aborted. By default there is no limit. */
  timeoutMs?: number;
  /** How long a stopping worker waits for its handlers; 25,000 by default. */
  drainTimeoutMs?: number;
  /** Gets failed handlers, lost entries and outages; by default `console.warn`. */
  warn?: Warn;
}

export const warnOnConsole: Warn = (message, ...cause) => console.warn("weir:", message, ...cause);

/** One timer for the earliest of many times. */
class Alarm {
  #at = Infinity;
  #timer?: NodeJS.Timeout;

  constructor(private readonly ring: () => void) {}

  /** It may also ring earlier. */
  ringBy(at: number): void {
    if (at >= this.#at) return;
    this.clear();
    this.#at = at;
    const ring = () => {
      this.clear();
      this.ring();
    };
    this.#timer = setTimeout(ring, Math.min(Math.max(Math.ceil(at - performance.now()), 1), TIMER_MS_MAX));
  }

  clear(): void {
    clearTimeout(this.#timer);
    this.#at = Infinity;
  }
}

export class Worker {
  readonly #options: Required<Omit<WorkOptions, "signal">> & WorkOptions;
  readonly #runs: Runs;
  readonly #stopping = new AbortController();
  /** Aborted when a stopping worker waits no longer. */
  readonly #overdue = new AbortController();
  readonly #alarm = new Alarm(() => this.#checkTimes());
  #overdueAt = Infinity;
  #isReceiving = true;
  /** Ends the wait of the loop that settles. */
  #wake = () => {};
  #call?: ClientDuplexStream<ConsumeRequest, ConsumeResponse__Output>;
  #failure: unknown;

  constructor(private readonly nodes: Nodes, private readonly names: Names, private readonly handler: Handler, options: WorkOptions) {
    const { concurrency = 1, name = hostname(), signal, timeoutMs, drainTimeoutMs = 25_000, warn = warnOnConsole, ...rest } = options;
    refuseUnknown(rest);
    if (typeof handler !== "function") throw new TypeError("the handler must be a function");
    if (!Number.isInteger(concurrency) || concurrency < 1) throw new RangeError("concurrency must be a whole number of at least 1");
    const times = { timeoutMs: whole("timeoutMs", timeoutMs) || Infinity, drainTimeoutMs: whole("drainTimeoutMs", drainTimeoutMs) };
    this.#options = { concurrency, name, signal, warn, ...times };
    this.#runs = new Runs(warn);
  }

  async run(): Promise<void> {
    const { signal } = this.#options;
    if (signal?.aborted) return;
    signal?.addEventListener("abort", this.#stop);
    const stopListening = signal ? () => signal.removeEventListener("abort", this.#stop) : stopAtSignals(this.#stop);
    const received = () => {
      this.#isReceiving = false;
      this.#wake();
    };
    await Promise.all([this.#receive().catch(this.#fail).then(received), this.#settleAll()]);
    stopListening();
    this.#alarm.clear();
    if (this.#failure) throw this.#failure;
  }

  readonly #stop = (): void => {
    if (this.#stopping.signal.aborted) return;
    this.#stopping.abort();
    this.#call?.write({ stop: true });
    this.#overdueAt = performance.now() + this.#options.drainTimeoutMs;
    this.#alarm.ringBy(this.#overdueAt);
  };

  /** Stops for an error that waiting can't mend. */
  readonly #fail = (error: unknown): void => {
    this.#failure ??= error;
    this.#stop();
  };

  #checkTimes(): void {
    const now = performance.now();
    this.#runs.giveUpLate(now, this.#options.timeoutMs);
    if (now >= this.#overdueAt) {
      this.#overdueAt = Infinity;
      this.#runs.giveUpAll();
      this.#overdue.abort();
    }
    this.#alarm.ringBy(Math.min(this.#runs.timeoutAt, this.#overdueAt));
    this.#wake();
  }

  async #receive(): Promise<void> {
    const stopping = this.#stopping.signal;
    for (let failures = 0; !stopping.aborted; failures++) {
      const node = this.nodes.current;
      try {
        await this.nodes.probe(node);
        if (!stopping.aborted) await this.#consumeAt(node);
      } catch (failure) {
        if (stopping.aborted) return;
        const error = this.nodes.noteFailure(node, failure);
        if (!error.isTemporary) throw error;
        this.#options.warn(`cannot receive from ${node.address}, trying again: ${error.message}`);
      }
      await sleep(pauseMs(failures), undefined, { signal: stopping }).catch(() => {});
    }
  }

  async #consumeAt(node: Node): Promise<void> {
    const creditEntries = this.#options.concurrency - this.#runs.placesCount;
    this.#call = this.nodes.watch(node.groups.consume(this.nodes.metadata));
    this.#call.write({ ...this.names, consumer: this.#options.name, creditEntries, messageBytesMax: MESSAGE_BYTES_MAX });
    try {
      for await (const response of cancelledAtEnd(this.#call, this.#overdue.signal)) {
        this.#accept(response);
        if (response.stopped) return;
      }
    } finally {
      this.#call = undefined;
    }
  }

  #accept({ deliveries, ackWaitMs, retryRules: rules }: ConsumeResponse__Output): void {
    const now = performance.now();
    // A third of the time leaves two thirds for a failover.
    const extendEveryMs = Number(ackWaitMs) / 3 || Infinity;
    const placesBefore = this.#runs.placesCount;
    for (const message of deliveries) {
      const lost = new AbortController();
      const job = new Job(message, lost);
      const delivery = { token: message.token, count: job.deliveries, rules, extendEveryMs, extendAt: now + extendEveryMs, wasRefused: false };
      const run = { job, delivery, timeoutAt: now + this.#options.timeoutMs, lost, isLost: false };
      if (this.#stopping.signal.aborted) this.#runs.settle(run, { action: "RELEASE" });
      else if (this.#runs.take(run)) this.#handle(run).catch(this.#fail);
    }
    // A delivery for a handler that runs already takes no further place.
    this.#grant(placesBefore + deliveries.length - this.#runs.placesCount);
    this.#alarm.ringBy(this.#runs.timeoutAt);
    this.#wake();
  }

  #grant(creditEntries: number): void {
    if (creditEntries > 0 && !this.#stopping.signal.aborted) this.#call?.write({ creditEntries });
  }

  async #handle(run: Run): Promise<void> {
    try {
      await this.handler(run.job);
      this.#runs.end(run, { action: "ACK" });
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
    while (this.#isReceiving || runs.placesCount > 0) {
      const placesBefore = runs.placesCount;
      const batch = runs.nextBatch(performance.now());
      this.#grant(placesBefore - runs.placesCount);
      if (batch.length > 0) {
        await this.#send(batch).catch(this.#fail);
        continue;
      }
      this.#alarm.ringBy(runs.extendAt);
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
      // The handlers that end in this turn of the event loop share a batch.
      await nextTurn();
    }
  }

  async #send(batch: Batch): Promise<void> {
    const request = { ...this.names, settlements: batch.map((it) => it.settlement) };
    for (;;) {
      try {
        const { results } = await this.nodes.call<SettleResponse__Output>((node, ...rest) => node.groups.settle(request, ...rest), true);
        const now = performance.now();
        for (const [at, item] of batch.entries()) this.#runs.noteResult(item, results[at], now);
        return;
      } catch (error) {
        if (this.#stopping.signal.aborted || !(error instanceof WeirError && error.isTemporary)) throw error;
        this.#options.warn(`cannot settle, trying again: ${error.message}`);
      }
    }
  }
}
