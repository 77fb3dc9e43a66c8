// `Gate`: lets a burst of calls begin a few at a time, so that none times out only because of the others.

import { Unavailable, WeirError } from "./errors";
import { Fifo } from "./fifo";

const CALLS_MAX = 200;

/** After this time a call gives up its place, so that a shard without a leader doesn't stop the calls for others. */
const PLACE_MS = 1000;

/** The error of a call whose timeout has passed before its turn. */
export function expired(): Unavailable {
  return new Unavailable("no node has served the calls before this one in time");
}

export class Gate {
  readonly #waiting = new Fifo<() => void>();
  #callsCount = 0;
  #answeredAt = 0;

  constructor(private readonly timeoutMs: number) {}

  /** The wait for its turn counts towards a call's deadline only since a call was last answered. */
  async inTurn<T>(call: (deadline: number) => Promise<T>, calledAt = performance.now()): Promise<T> {
    if (this.#callsCount < CALLS_MAX) this.#callsCount++;
    else await new Promise<void>((resolve) => this.#waiting.push(resolve));
    let hasPlace = true;
    const leave = () => {
      if (hasPlace) this.#passPlaceOn();
      hasPlace = false;
    };
    const timer = setTimeout(leave, PLACE_MS);
    try {
      const deadline = Math.max(calledAt, this.#answeredAt) + this.timeoutMs;
      if (deadline <= performance.now()) throw expired();
      const result = await call(deadline);
      this.#answeredAt = performance.now();
      return result;
    } catch (error) {
      if (error instanceof WeirError && !error.isTemporary) this.#answeredAt = performance.now();
      throw error;
    } finally {
      clearTimeout(timer);
      leave();
    }
  }

  #passPlaceOn(): void {
    const next = this.#waiting.take();
    if (next) next();
    else this.#callsCount--;
  }
}
