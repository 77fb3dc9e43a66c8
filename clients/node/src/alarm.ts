// `Alarm`: one timer for the earliest of many times.

/** `setTimeout` takes a longer time for 1 ms. */
export const TIMER_MS_MAX = 2 ** 31 - 1;

export class Alarm {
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
