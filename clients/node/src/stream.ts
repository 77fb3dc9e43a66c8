// `Stream`: a stream whose entries have a type.

import type { AppendOptions, Client, StreamAppend, When } from "./client";
import type { Entry } from "./entry";
import { Group, INTERNALS } from "./group";
import type { Job } from "./job";
import { decode, encode, type Schema } from "./payload";
import type { FollowOptions, RangeOptions } from "./reading";

export type TypedEntry<T> = Entry & { readonly data: T };
export type TypedJob<T> = Job & { readonly data: T };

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

  async *read(options?: RangeOptions): AsyncGenerator<TypedEntry<Output>> {
    for await (const entry of this.client.read(this.name, options)) yield this.#typed(entry);
  }

  async last(): Promise<TypedEntry<Output> | undefined> {
    const entry = await this.client.last(this.name);
    return entry && this.#typed(entry);
  }

  async *follow(options?: FollowOptions): AsyncGenerator<TypedEntry<Output>> {
    for await (const entry of this.client.follow(this.name, options)) yield this.#typed(entry);
  }

  group(name: string): Group<TypedJob<Output>> {
    return new Group({ ...this.client.group(this.name, name)[INTERNALS], convert: (job) => this.#typed(job) }, this.name, name);
  }

  #typed<E extends Entry>(entry: E): E & { readonly data: Output } {
    return Object.assign(entry, { data: decode(this.schema, entry) });
  }
}
