// `Silence`: notices that the node of a follower or a worker is gone. A proxy answers pings itself, so behind one only a
// missing response or heartbeat shows that.

import type { ClientReadableStream } from "@grpc/grpc-js";
import { WeirError } from "./errors";

export const HEARTBEAT_MS = 3000;

/** A wait is counted in this number of steps, so that a blocked event loop counts only as one. A step is half a heartbeat. */
const STEPS = 5;

/** The time for a call's first response. After a silent node it is short, since a proxy may choose that node again. */
const OPENING_MS = 5000;
const OPENING_AFTER_SILENCE_MS = 1000;
const OPENING_MS_MAX = 10_000;

/** A call was given up. Its connection may be sound, and may carry calls that a proxy has given to other nodes. */
export class SilentCall extends WeirError {}

/** Watches the calls of one follower or worker, one after the other. */
export class Silence {
  #openingSince = Infinity;
  /**
   * Each open call that is given up doubles the limit, until responses come in time again. On a slow line, a large response
   * may take longer than several heartbeats.
   */
  #factor = 1;

  /** Passes on the responses of `call`. If the next one takes too long, it cancels the call and throws. */
  async *watch<T extends { heartbeatMs: number }>(call: ClientReadableStream<T>, responses: AsyncIterable<T>): AsyncGenerator<T> {
    let wait: Wait | undefined = new Wait(call, "answer", this.#openingMs() / STEPS, STEPS);
    let heartbeatMs: number | undefined;
    try {
      for await (const response of responses) {
        wait?.end();
        if (heartbeatMs !== undefined && (wait?.stepsCount ?? 0) < STEPS) this.#factor = 1;
        // A node confirms heartbeats in its first response.
        heartbeatMs ??= response.heartbeatMs;
        this.#openingSince = Infinity;
        yield response;
        wait = heartbeatMs > 0 ? new Wait(call, "heartbeat", heartbeatMs / 2, STEPS * this.#factor) : undefined;
      }
    } catch (failure) {
      if (wait?.error && heartbeatMs !== undefined) this.#factor *= 2;
      throw wait?.error ?? failure;
    } finally {
      wait?.end();
    }
  }

  /** Later attempts get half the time that has passed, so that a slow node has its chance, too. */
  #openingMs(): number {
    const now = performance.now();
    this.#openingSince = Math.min(this.#openingSince, now);
    const firstMs = this.#factor > 1 ? OPENING_AFTER_SILENCE_MS : OPENING_MS;
    return Math.min(Math.max((now - this.#openingSince) / 2, firstMs), OPENING_MS_MAX);
  }
}

/** The wait for one response. */
class Wait {
  stepsCount = 0;
  /** Set once it has cancelled the call. */
  error?: WeirError;
  readonly #timer: NodeJS.Timeout;

  constructor(call: { cancel(): void }, awaited: string, stepMs: number, stepsMax: number) {
    this.#timer = setInterval(() => {
      if (++this.stepsCount < stepsMax) return;
      this.error = new SilentCall(`no ${awaited} has come for ${Math.round((stepsMax * stepMs) / 1000)} s`);
      this.end();
      call.cancel();
    }, Math.ceil(stepMs));
  }

  end(): void {
    clearInterval(this.#timer);
  }
}
