// `Fifo`: a queue of any length.

/** `Array.shift` moves all items of a long array. */
export class Fifo<T> {
  #newest: T[] = [];
  #oldestLast: T[] = [];

  get first(): T | undefined {
    return this.#oldestLast.at(-1) ?? this.#newest[0];
  }

  get all(): T[] {
    return this.#oldestLast.concat(this.#newest);
  }

  push(item: T): void {
    this.#newest.push(item);
  }

  take(): T | undefined {
    if (this.#oldestLast.length === 0) this.#oldestLast = this.#newest.splice(0).reverse();
    return this.#oldestLast.pop();
  }
}
