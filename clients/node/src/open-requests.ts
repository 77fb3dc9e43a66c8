// The appends and schedules with request ids that a client has yet to finish. A call that names a job by such an id waits for them,
// or it would find the job unknown.

interface RequestName {
  producer?: string | undefined;
  requestId?: string | undefined;
}

const keyOf = (stream: string, { producer, requestId }: RequestName) => JSON.stringify([stream, producer, requestId]);

export class OpenRequests {
  /** Each promise is fulfilled when all open calls with that key have ended, however they have. */
  readonly #ends = new Map<string, Promise<unknown>>();

  /** Notes a call that has just begun, and returns it. */
  note<T>(streams: readonly string[], name: RequestName | undefined, call: Promise<T>): Promise<T> {
    for (const key of name?.requestId ? streams.map((stream) => keyOf(stream, name)) : []) {
      const end: Promise<unknown> = Promise.allSettled([this.#ends.get(key), call]).then(() => this.#ends.get(key) === end && this.#ends.delete(key));
      this.#ends.set(key, end);
    }
    return call;
  }

  /** The end of the open calls with this request id; undefined if there are none. */
  endOf(stream: string, name: RequestName | undefined): Promise<unknown> | undefined {
    return name && this.#ends.get(keyOf(stream, name));
  }

  async untilDone(): Promise<void> {
    await Promise.all(this.#ends.values());
  }
}
