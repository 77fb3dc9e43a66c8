// `CallMany`: sends one batch of small reads or writes once, by the node's open call.

import { TIMER_MS_MAX } from "./alarm";
import { Failure, WeirError } from "./errors";
import type { CallManyRequest } from "./generated/weir/v1/CallManyRequest";
import type { CallManyResponse__Output } from "./generated/weir/v1/CallManyResponse";
import type { Node } from "./node";
import type { Nodes } from "./nodes";
import { type OpenCall, OpenCalls } from "./open-calls";

type Call = OpenCall<CallManyRequest, CallManyResponse__Output, CallManyResponse__Output>;

/** For so many writes, a batch gets the time of a first attempt once more. */
const WRITES_PER_ATTEMPT = 50;

export class CallMany {
  readonly #calls: OpenCalls<CallManyRequest, CallManyResponse__Output, CallManyResponse__Output>;

  constructor(private readonly nodes: Nodes) {
    this.#calls = new OpenCalls(nodes, {
      open: ({ calls }, metadata) => calls.callMany(metadata),
      answersIn: (response) => [[response.number, response]],
    });
  }

  close(): void {
    this.#calls.close();
  }

  /**
   * For a batch that may be repeated. Its time grows with its writes: a slow node needs longer for them, and giving them up would send it
   * a call for each.
   */
  repeatably(node: Node, batch: CallManyRequest): Promise<CallManyResponse__Output | Failure> {
    const { firstAttemptMs, timeoutMs } = this.nodes;
    const limitMs = Math.min(firstAttemptMs * (1 + (batch.writes?.length ?? 0) / WRITES_PER_ATTEMPT), timeoutMs / 2);
    return this.#exchange(node, this.#calls.at(node), batch, limitMs);
  }

  /** For a batch that can't be repeated, and therefore gets the whole timeout. */
  async withoutRepeat(node: Node, batch: CallManyRequest): Promise<CallManyResponse__Output | Failure> {
    // grpc-js doesn't say whether a failed request was sent, so the node must first show that it is there.
    const probed = this.#calls.at(node).isFresh || (await this.repeatably(node, {}));
    if (probed instanceof Failure) return new Failure(probed.error, false);
    const call = this.#calls.at(node);
    // A node runs only so many batches of a call at once, so those for a shard without a leader must not gather in one.
    const timer = setTimeout(() => call.retire(), this.nodes.firstAttemptMs);
    return this.#exchange(node, call, batch, this.nodes.timeoutMs).finally(() => clearTimeout(timer));
  }

  #exchange(node: Node, call: Call, batch: CallManyRequest, limitMs: number): Promise<CallManyResponse__Output | Failure> {
    return new Promise((resolve) => {
      const onAnswer = (response: CallManyResponse__Output) => {
        clearTimeout(timer);
        this.nodes.noteLeaders(response.leaders);
        resolve(response);
      };
      const onEnd = (failure: unknown, wasSent: boolean) => {
        clearTimeout(timer);
        resolve(this.#failureOf(node, failure, wasSent));
      };
      const number = call.expect({ onAnswer, onEnd });
      const giveUp = () => {
        if (!call.awaits(number)) return;
        const failure = new WeirError("the node has not answered in time");
        if (!call.hasBegun) return call.abandon(failure);
        call.retire();
        call.forget(number);
        onEnd(failure, true);
      };
      const timeoutMs = Math.min(Math.ceil(limitMs), TIMER_MS_MAX);
      // If the event loop was blocked, it first reads the response that has come meanwhile.
      const timer = setTimeout(() => setImmediate(giveUp), timeoutMs);
      call.send({ ...batch, number, timeoutMs });
    });
  }

  #failureOf(node: Node, failure: unknown, wasSent: boolean): Failure {
    try {
      return new Failure(this.nodes.noteFailure(node, failure), wasSent ? undefined : false);
    } catch {
      // The client is closed. The callers then meet that error in their own calls.
      return new Failure(new WeirError(String(failure)), wasSent);
    }
  }
}
