// `Group`: creating a consumer group, and working for it.

import { refuseUnknown, whole } from "./entry";
import { WeirError } from "./errors";
import type { Policy } from "./generated/weir/v1/Policy";
import type { Nodes } from "./nodes";
import { type Handler, Worker, type WorkOptions } from "./worker";

/** The options of `XGROUP SETPOLICY`, and two for creating. 0 is no limit. */
export interface GroupOptions {
  /** 30,000 by default. */
  ackWaitMs?: number;
  backoffMs?: readonly number[];
  maxDeliver?: number;
  /** With `maxDeliver`, `{STREAM}:dead` by default. */
  deadLetter?: string;
  protect?: boolean;
  orderBy?: string;
  maxPending?: number;
  jitterPercent?: number;
  fairBy?: string;
  perKey?: number;
  rate?: { deliveries: number; windowMs: number };
  maxBacklog?: number;
  /** A new group skips the entries that the stream has already. */
  fromEnd?: boolean;
  /** A group with another policy stays as it is, instead of being an error. */
  existOk?: boolean;
}

/** A consumer group, from `Client.group`. */
export class Group {
  readonly #nodes: Nodes;

  constructor(nodes: Nodes, readonly stream: string, readonly name: string) {
    this.#nodes = nodes;
  }

  /** Creates the group and its stream, unless it exists with this policy. Every worker may call it at its start. */
  async create({ fromEnd, existOk, ...options }: GroupOptions = {}): Promise<this> {
    const position = fromEnd ? { end: true } : null;
    const request = { stream: this.stream, group: this.name, policy: policyOf(this.stream, options), position };
    try {
      await this.#nodes.call((node, ...rest) => node.groups.createGroup(request, ...rest), true);
    } catch (error) {
      if (!(existOk && error instanceof WeirError && error.reason === "GROUP_EXISTS")) throw error;
    }
    return this;
  }

  /**
   * Runs `handler` for each entry, until SIGTERM, Ctrl-C or `signal`. Then it takes no more entries, gives back those that no
   * handler has begun, and lets the others finish.
   *
   * A delivery is extended for as long as its handler runs, so that needs its own timeout, and must not block the event loop.
   * A return acknowledges the entry. An exception is the reason for a retry. The worker waits out any outage of the cluster.
   */
  async work(handler: Handler, options: WorkOptions = {}): Promise<void> {
    await new Worker(this.#nodes, { stream: this.stream, group: this.name }, handler, options).run();
  }
}

function policyOf(stream: string, options: GroupOptions): Policy {
  const { ackWaitMs = 30_000, backoffMs = [], maxDeliver, deadLetter, protect, ...others } = options;
  const { orderBy, maxPending, jitterPercent, fairBy, perKey, rate, maxBacklog, ...rest } = others;
  refuseUnknown(rest);
  const usualDeadLetter = stream.includes("}") ? `${stream}:dead` : `{${stream}}:dead`;
  // Unset, controls and quotas accept what an operator has added.
  const unlessEmpty = <T extends object>(part: T) => (Object.values(part).some(Boolean) ? part : null);
  return {
    ackWaitMs: whole("ackWaitMs", ackWaitMs),
    backoffMs: backoffMs.map((ms) => whole("backoffMs", ms)),
    deliveriesMax: whole("maxDeliver", maxDeliver),
    deadLetterStream: deadLetter ?? (maxDeliver ? usualDeadLetter : ""),
    protect,
    controls: unlessEmpty({ orderBy, pendingMax: whole("maxPending", maxPending), jitterPercent: whole("jitterPercent", jitterPercent) }),
    quotas: unlessEmpty({
      fairBy,
      perKey: whole("perKey", perKey),
      rateDeliveries: rate && whole("rate.deliveries", Number(rate.deliveries)),
      rateWindowMs: rate && whole("rate.windowMs", Number(rate.windowMs)),
      backlogMax: whole("maxBacklog", maxBacklog),
    }),
  };
}
