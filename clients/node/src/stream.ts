// `Stream`: a stream whose entries have a type.

import type { AppendOptions, Client, StreamAppend, When } from "./client";
import { checkedOptions, type Entry } from "./entry";
import type { Erased, EraseOptions } from "./erasure";
import { InvalidPayload } from "./errors";
import { Group, INTERNALS } from "./group";
import type { Job } from "./job";
import { decode, encode, fieldOf } from "./payload";
import { type FieldFilter, type FollowOptions, fieldText, type RangeOptions, type StoredAs } from "./reading";
import type { Schema } from "./schema";

export type TypedEntry<T> = Entry & { readonly data: T };
export type TypedJob<T> = Job & { readonly data: T };

export interface TypedReadOptions {
  /** Gets the error of each entry that doesn't fit the schema. The loop then goes on without that entry. */
  onInvalid?: ((error: InvalidPayload) => unknown) | undefined;
}

/**
 * From `Client.stream`. Its methods are those of the client, with data in place of fields. They throw `InvalidPayload` for
 * data that would not read back equal, and for an entry that doesn't fit the schema.
 */
export class Stream<Input, Output = Input> {
  constructor(private readonly client: Client, readonly name: string, private readonly schema: Schema<Input, Output>) {
    if (!schema?.["~standard"]) throw new TypeError("a typed stream needs a Standard Schema, such as z.object({ ... }) of zod 3.24 or later");
  }

  async append(data: Input, options?: AppendOptions): Promise<string> {
    return await this.client.append(this.name, encode(this.schema, data), options);
  }

  async appendAll(entries: readonly Input[], options?: AppendOptions): Promise<string[]> {
    return await this.client.appendAll(this.name, entries.map((data) => encode(this.schema, data)), options);
  }

  /** This stream's part of an `appendMulti`. */
  toAppend(entries: readonly Input[], options?: { lastId?: string }): StreamAppend {
    return { ...options, stream: this.name, entries: entries.map((data) => encode(this.schema, data)) };
  }

  async schedule(data: Input, when: When): Promise<string> {
    return await this.client.schedule(this.name, encode(this.schema, data), when);
  }

  unschedule(name: string): Promise<boolean> {
    return this.client.unschedule(this.name, name);
  }

  async *read({ onInvalid, having, ...options }: RangeOptions & TypedReadOptions = {}): AsyncGenerator<TypedEntry<Output>> {
    yield* this.#typedAll(this.client.read(this.name, { ...options, having: this.#fieldText("having", having) }), onInvalid);
  }

  async last(): Promise<TypedEntry<Output> | undefined> {
    const entry = await this.client.last(this.name);
    return entry && this.#typed(entry);
  }

  async get(id: string): Promise<TypedEntry<Output> | undefined> {
    const entry = await this.client.get(this.name, id);
    return entry && this.#typed(entry);
  }

  async *follow({ onInvalid, having, until, ...options }: FollowOptions & TypedReadOptions = {}): AsyncGenerator<TypedEntry<Output>> {
    const fields = { having: this.#fieldText("having", having), until: this.#fieldText("until", until) };
    yield* this.#typedAll(this.client.follow(this.name, { ...options, ...fields }), onInvalid);
  }

  async erase(options: EraseOptions): Promise<Erased> {
    const { having } = checkedOptions(options, '{ having: "user=7" }');
    return this.client.erase(this.name, having === undefined ? options : { ...options, having: fieldText("having", having, this.#storedAs) });
  }

  group(name: string): Group<TypedJob<Output>> {
    const typed = { convert: (job: Job) => this.#typed(job), dataOf: (entry: Entry) => decode(this.schema, entry), storedAs: this.#storedAs };
    return new Group({ ...this.client.group(this.name, name)[INTERNALS], ...typed }, this.name, name);
  }

  readonly #storedAs: StoredAs = (name, value) => fieldOf(this.schema, name, value);

  #fieldText(option: string, field: FieldFilter | undefined): string | undefined {
    return field === undefined ? field : fieldText(option, field, this.#storedAs);
  }

  async *#typedAll(entries: AsyncIterable<Entry>, onInvalid: TypedReadOptions["onInvalid"]): AsyncGenerator<TypedEntry<Output>> {
    for await (const entry of entries) {
      let typed: TypedEntry<Output>;
      try {
        typed = this.#typed(entry);
      } catch (error) {
        if (!onInvalid || !(error instanceof InvalidPayload)) throw error;
        await onInvalid(error);
        continue;
      }
      yield typed;
    }
  }

  #typed<E extends Entry>(entry: E): E & { readonly data: Output } {
    return Object.assign(entry, { data: decode(this.schema, entry) });
  }
}
