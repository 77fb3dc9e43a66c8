// Runs a handler for each delivery. Deliveries come over `Consume`, with credit only for handlers that are free.

import { once, setMaxListeners } from "node:events";
import { hostname } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import type { ClientDuplexStream } from "@grpc/grpc-js";
import { refuseUnknown, whole } from "./entry";
import type { ConsumeRequest } from "./generated/weir/v1/ConsumeRequest";
import type { ConsumeResponse__Output } from "./generated/weir/v1/ConsumeResponse";
import type { Delivery__Output } from "./generated/weir/v1/Delivery";
import type { Settlement } from "./generated/weir/v1/Settlement";
import { Job, Reject, Retry, settlementOf } from "./job";
import { MESSAGE_BYTES_MAX, type Node, type Nodes, pauseMs } from "./nodes";
import { cancelledAtEnd } from "./reading";
import { type Names, Settler, type Warn } from "./settler";

export type Handler = (job: Job) => unknown;

export interface WorkOptions {
  /** The most handlers at a time; 1 by default. */
  concurrency?: number;
  /** The name of the consumer; by default that of the host. */
  name?: string;
  /** Stops the worker, which then leaves SIGTERM and Ctrl-C to you. */
  signal?: AbortSignal;
  /** How long a stopping worker waits for its handlers; 25,000 by default. */
  drainTimeoutMs?: number;
  /** Gets failed handlers, lost entries and outages; by default `console.warn`. */
  warn?: Warn;
}

const warnOnConsole: Warn = (message, ...cause) => console.warn("weir:", message, ...cause);

export class Worker {
  readonly #options: Required<Omit<WorkOptions, "signal">> & WorkOptions;
  readonly #settler: Settler;
  /** Each delivery takes a place until its settlement is confirmed. */
  readonly #held = new Set<Promise<void>>();
  readonly #stopping = new AbortController();
  /** Aborted when a stopping worker waits no longer. */
  readonly #overdue = new AbortController();
  #call?: ClientDuplexStream<ConsumeRequest, ConsumeResponse__Output>;
  #failure: unknown;

  constructor(private readonly nodes: Nodes, private readonly names: Names, private readonly handler: Handler, options: WorkOptions) {
    const { concurrency = 1, name = hostname(), signal, drainTimeoutMs = 25_000, warn = warnOnConsole, ...rest } = options;
    refuseUnknown(rest);
    if (typeof handler !== "function") throw new TypeError("the handler must be a function");
    if (!Number.isInteger(concurrency) || concurrency < 1) throw new RangeError("concurrency must be a whole number of at least 1");
    this.#options = { concurrency, name, signal, drainTimeoutMs: whole("drainTimeoutMs", drainTimeoutMs), warn };
    this.#settler = new Settler(nodes, names, warn);
    setMaxListeners(concurrency + 1, this.#overdue.signal);
  }

  async run(): Promise<void> {
    const { signal, drainTimeoutMs } = this.#options;
    if (signal?.aborted) return;
    const stop = () => this.#stopping.abort();
    if (signal) signal.addEventListener("abort", stop);
    else process.on("SIGTERM", stop).on("SIGINT", stop);
    const receiving = this.#receive().catch(this.#fail);
    await once(this.#stopping.signal, "abort");

    // A second signal has its usual effect.
    process.off("SIGTERM", stop).off("SIGINT", stop);
    signal?.removeEventListener("abort", stop);
    this.#settler.waitsOutOutages = false;
    this.#call?.write({ stop: true });
    const timer = setTimeout(() => this.#overdue.abort(), drainTimeoutMs);
    await receiving;
    await Promise.all(this.#held);
    clearTimeout(timer);
    if (this.#failure) throw this.#failure;
  }

  /** Stops for an error that waiting can't mend. */
  readonly #fail = (error: unknown): void => {
    this.#failure ??= error;
    this.#stopping.abort();
  };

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
      await sleepUnless(stopping, pauseMs(failures));
    }
  }

  async #consumeAt(node: Node): Promise<void> {
    const creditEntries = this.#options.concurrency - this.#held.size;
    this.#call = node.groups.consume(this.nodes.login);
    this.#call.write({ ...this.names, consumer: this.#options.name, creditEntries, messageBytesMax: MESSAGE_BYTES_MAX });
    try {
      for await (const response of cancelledAtEnd(this.#call, this.#overdue.signal)) {
        for (const delivery of response.deliveries) this.#hold(this.#serve(delivery, Number(response.ackWaitMs)));
        if (response.stopped) return;
      }
    } finally {
      this.#call = undefined;
    }
  }

  #hold(serving: Promise<void>): void {
    const held = serving.catch(this.#fail).then(() => {
      this.#held.delete(held);
      this.#call?.write({ creditEntries: 1 });
    });
    this.#held.add(held);
  }

  async #serve(delivery: Delivery__Output, ackWaitMs: number): Promise<void> {
    const { token } = delivery;
    if (this.#stopping.signal.aborted) {
      await this.#settler.settle({ token, action: "RELEASE" });
      return;
    }
    const lost = new AbortController();
    const ended = new AbortController();
    const job = new Job(delivery, lost.signal);
    this.#keepExtending(token, ackWaitMs, ended.signal, lost).catch(this.#fail);
    const overdue = once(this.#overdue.signal, "abort", { signal: ended.signal }).then(() => undefined);
    const outcome = await Promise.race([this.#handle(job), overdue]);
    ended.abort();
    if (!outcome) lost.abort(new Retry("the worker has stopped before its handler ended"));

    const result = await this.#settler.settle({ token, ...(outcome ?? settlementOf(lost.signal.reason)) });
    const { warn } = this.#options;
    if (result === "PARKED") warn(`entry ${job.id} will not come again: its group has no policy, or no dead-letter stream`);
    if (result === "NOT_YOURS") warn(`entry ${job.id} was settled or delivered again meanwhile`);
  }

  async #handle(job: Job): Promise<Settlement> {
    try {
      await this.handler(job);
      return { action: "ACK" };
    } catch (error) {
      const isExpected = error instanceof Retry || error instanceof Reject || job.signal.aborted;
      if (!isExpected) this.#options.warn(`the handler has failed at entry ${job.id}`, error);
      return settlementOf(error);
    }
  }

  /** Extends after each third of the time allowed, which leaves two thirds for a failover. */
  async #keepExtending(token: string, ackWaitMs: number, ended: AbortSignal, lost: AbortController): Promise<void> {
    while (ackWaitMs > 0 && !lost.signal.aborted && (await sleepUnless(ended, ackWaitMs / 3))) {
      const result = await this.#settler.settle({ token, action: "EXTEND" });
      if (result === "NOT_YOURS" && !ended.aborted) lost.abort(new Error("the entry was settled or delivered again"));
    }
  }
}

/** Returns false as soon as the signal is aborted. */
function sleepUnless(signal: AbortSignal, ms: number): Promise<boolean> {
  return sleep(ms, true, { signal }).catch(() => false);
}
