// `Client`: appending, scheduling and reading.

import { types } from "node:util";
import { Appender } from "./appender";
import { CallMany } from "./call-many";
import { checkedOptions, checkFlags, text, bytesOf, Entry, type Fields, fieldMessages, idBefore, idMessage, idOf, jobIdMessage, refuseUnknown, whole } from "./entry";
import { loginOfEnvironment, passwordOfEnvironment } from "./environment";
import { type Erased, type EraseOptions, erase } from "./erasure";
import { Conflict, UnknownOutcome, WeirError } from "./errors";
import type { AppendMultiResponse__Output } from "./generated/weir/v1/AppendMultiResponse";
import type { DeleteStreamResponse__Output } from "./generated/weir/v1/DeleteStreamResponse";
import type { ScheduleResponse__Output } from "./generated/weir/v1/ScheduleResponse";
import type { ScheduleRequest } from "./generated/weir/v1/ScheduleRequest";
import type { UnscheduleResponse__Output } from "./generated/weir/v1/UnscheduleResponse";
import { Group } from "./group";
import { requestFields } from "./job-name";
import { JobWatches } from "./job-watches";
import { type Attempt, Nodes, type Settings } from "./nodes";
import { randomName } from "./random-name";
import type { Schema } from "./schema";
import { type FollowOptions, follow, type RangeOptions, read } from "./reading";
import { OpenRequests } from "./open-requests";
import { SharedReads } from "./shared-reads";
import { SharedWrites } from "./shared-writes";
import { Stream } from "./stream";
import { expireStream, issueToken, listStreams, type StreamStatus, type TokenOptions } from "./stream-calls";
import { type Tracing, tracingOf } from "./tracing";

const DEV_NODES = "127.0.0.1:6381,127.0.0.1:6391,127.0.0.1:6401";

/** How long after the client's timeout an attempt may still take effect. */
const LATE_WRITE_MS = 60_000;

/** The producer of all random request ids. A stream bounds the ids of each producer, so these never crowd out others. */
const SHARED_PRODUCER = "weir-client";

export interface ClientOptions extends Settings {
  /**
   * The nodes' gRPC addresses. Without them, the client reads `WEIR_NODE`, `WEIR_USER`, `WEIR_PASSWORD` and the paths
   * `WEIR_PASSWORD_FILE`, `WEIR_TLS_CA`, `WEIR_TLS_CERT` and `WEIR_TLS_KEY`, and falls back to the nodes of `weir dev`.
   */
  nodes?: string | readonly string[] | undefined;
  /** Entries carry OpenTelemetry's context from their append to their handler. It needs `@opentelemetry/api`. */
  tracing?: boolean | undefined;
}

export interface AppendOptions {
  /** An id of your own, such as an order's number. A later append with it, by the same producer, adds nothing. With other fields it throws. */
  requestId?: string | number | bigint | undefined;
  /** Whose `requestId` it is; `app` by default. */
  producer?: string | undefined;
  /** A later append with the same `requestId` succeeds although its fields differ. */
  firstWins?: boolean | undefined;
  /** The append throws `Conflict` unless this is the stream's last id. A new stream has "0". */
  lastId?: string;
}

/** The entries for one stream of an `appendMulti`. */
export interface StreamAppend {
  stream: string;
  entries: readonly (Fields | object)[];
  /** Nothing is appended to any stream unless this is the last id of this one. A new stream has "0". */
  lastId?: string;
}

/** One of `delayMs`, `at`, `everyMs` and `cron`. The last two need a name. */
export interface When {
  delayMs?: number | undefined;
  at?: Date | undefined;
  everyMs?: number | undefined;
  cron?: string | undefined;
  /** The time zone of `cron`; UTC by default. */
  zone?: string | undefined;
  /** Skips the times of `everyMs` or `cron` while a group has yet to finish the last entry. */
  noOverlap?: boolean | undefined;
  /** An entry that waits under this name stays, unless you `replace` it. */
  name?: string | undefined;
  replace?: boolean | undefined;
  /** With `replace`, the entry is due at most this long after the first of the calls. */
  maxWaitMs?: number | undefined;
  /** In place of a name. A later call with it, by the same producer, schedules nothing. A group's `state` and `wait` find the job by it. */
  requestId?: string | number | bigint | undefined;
  /** Whose `requestId` it is; `app` by default. */
  producer?: string | undefined;
}

/** A client of one cluster. */
export class Client {
  readonly #nodes: Nodes;
  readonly #appender: Appender;
  readonly #callMany: CallMany;
  readonly #reads: SharedReads;
  readonly #requests = new OpenRequests();
  readonly #writes: SharedWrites;
  readonly #watches: JobWatches;
  readonly #tracing: Tracing;

  constructor(options: ClientOptions | string = {}) {
    const stated: ClientOptions = typeof options === "string" ? { nodes: options } : options;
    // An option that is undefined must not hide the environment's, or its password could be sent without its TLS.
    const defined: ClientOptions = Object.fromEntries(Object.entries(stated).filter(([, value]) => value !== undefined));
    const all = stated.nodes === undefined ? { ...loginOfEnvironment(), password: stated.password ?? passwordOfEnvironment(), ...defined } : stated;
    const { nodes = process.env.WEIR_NODE || DEV_NODES, user, password, tls, timeoutMs, proxy, tracing, ...rest } = all;
    refuseUnknown(rest);
    this.#tracing = tracingOf(tracing);
    const addresses = typeof nodes === "string" ? nodes.split(/[,\s]+/).filter(Boolean) : nodes;
    this.#nodes = new Nodes(addresses, { user, password, tls, timeoutMs, proxy });
    this.#appender = new Appender(this.#nodes);
    this.#callMany = new CallMany(this.#nodes);
    this.#reads = new SharedReads(this.#nodes, this.#callMany);
    this.#writes = new SharedWrites(this.#nodes, this.#callMany);
    this.#watches = new JobWatches(this.#nodes);
  }

  /** Appends, schedules, cancellations and small reads that were called before are still sent. Await it before `process.exit`. */
  async close(): Promise<void> {
    // A cancellation may wait for an append, and is sent only then.
    await Promise.all([this.#appender.close(), this.#requests.untilDone()]);
    await Promise.all([this.#reads.untilSent(), this.#writes.untilDone()]);
    this.#nodes.close();
    this.#callMany.close();
    this.#watches.close();
  }

  /**
   * Appends an entry once, at whichever node serves, and returns its id when a majority has it on disk. The entries of one
   * stream are stored in the order of the calls. The metadata of an `UnknownOutcome` has the `producer` and the `requestId` for another try.
   */
  async append(stream: string, fields: Fields | object, options: AppendOptions = {}): Promise<string> {
    // A single entry with a condition is the same request by either method.
    if ("lastId" in options) return (await this.appendAll(stream, [fields], options))[0] as string;
    const own = ownId(options);
    const request = { stream: Buffer.from(text("stream", stream)), fields: fieldMessages(fields), ...own };
    const sent = this.#tracing.sending(stream, [request], () => this.#appender.append(stream, request));
    return (await this.#requests.note([stream], own, sent))[0] as string;
  }

  /** As `append`, for up to 1,000 entries: all or none. */
  async appendAll(stream: string, entries: readonly (Fields | object)[], options: AppendOptions = {}): Promise<string[]> {
    const { lastId: _lastId, ...others } = checkedOptions(options, '{ requestId: "order-7" }');
    const own = ownId(others);
    const request = { ...own, ...conditionOf(options), stream: text("stream", stream), entries: entryMessages(entries) };
    if (entries.length === 0 && "lastId" in options) throw new TypeError("lastId needs at least one entry");
    if (entries.length === 0) return [];
    return await this.#requests.note([stream], own, this.#tracing.sending(stream, request.entries, () => this.#appender.append(stream, request)));
  }

  /**
   * Appends to up to 16 streams, all or none, and returns the ids for each. It waits for no earlier append. The streams must share a
   * slot, as `{bank}:ada` and `{bank}:feed` do. A `Conflict` names its `stream`.
   */
  async appendMulti(appends: readonly StreamAppend[], options: Omit<AppendOptions, "lastId"> = {}): Promise<string[][]> {
    const { firstWins = true, ...names } = { producer: SHARED_PRODUCER, requestId: randomName(), ...ownId(options) };
    const request = { appends: appends.map(streamAppendMessage), firstWins, ...names };
    const attempt: Attempt<AppendMultiResponse__Output> = (node, ...rest) => node.streams.appendMulti(request, ...rest);
    const streams = appends.map((it) => it.stream).join(",");
    const sent = this.#tracing.sending(streams, request.appends.flatMap((it) => it.entries), () => this.#nodes.call(attempt, true, appends[0]?.stream));
    const { ids } = await this.#requests.note(appends.map((it) => it.stream), names, sent).catch(throwAsConflict).catch(addIfUnknown(names));
    return request.appends.map((it) => ids.splice(0, it.entries.length).map(idOf));
  }

  /** Appends an entry later, and returns its name. The metadata of an `UnknownOutcome` has that, too. */
  async schedule(stream: string, fields: Fields | object, when: When): Promise<string> {
    const { name = "", replace = false, maxWaitMs, requestId, producer, ...time } = checkedOptions(when, "{ delayMs: 60000 }");
    if (when.name !== undefined) text("name", when.name);
    checkFlags({ replace });
    const due = dueOf(time);
    const own = requestId === undefined ? undefined : requestFields({ requestId, producer });
    // The others need the caller's name, and the node says so.
    const named = { name: name || own || replace || due.repeat ? name : randomName() };
    // 0 would be no limit.
    const waitMsMax = maxWaitMs === undefined ? 0 : Math.max(whole("maxWaitMs", maxWaitMs), 1);
    const request = { ...due, stream: text("stream", stream), fields: fieldMessages(fields), replace, waitMsMax, ...named, ...own };
    // A name is free again once its entry is due, and a late replacement would undo a newer one.
    const isFar = (time.delayMs ?? 0) >= this.#nodes.timeoutMs + LATE_WRITE_MS;
    const repeatable = Boolean(own?.requestId) || (!replace && (isFar || due.repeat !== undefined));
    const send = () =>
      this.#writes.write<ScheduleResponse__Output>({
        stream,
        name: `entry ${named.name || own?.requestId}`,
        message: { schedule: request },
        bytes: request.fields.reduce((sum, it) => sum + it.name.length + it.value.length, 0),
        responseIn: (result) => result.schedule,
        attempt: (node, ...rest) => node.streams.schedule(request, ...rest),
        repeatable,
      });
    const sent = this.#tracing.sending(stream, [request], send, due.repeat !== undefined);
    return (await this.#requests.note([stream], own, sent).catch(addIfUnknown(own ?? named))).name;
  }

  /** Cancels a scheduled entry. Returns false if none has this name: it may have been appended. */
  async unschedule(stream: string, name: string): Promise<boolean> {
    const { existed } = await this.#writes.write<UnscheduleResponse__Output>({
      stream,
      name: `entry ${name}`,
      message: { unschedule: { stream, name } },
      bytes: 0,
      responseIn: (result) => result.unschedule,
      attempt: (node, ...rest) => node.streams.unschedule({ stream, name }, ...rest),
      repeatable: false,
    });
    return existed;
  }

  /** The entries of a stream, oldest first. If a node fails, they go on at another, without gap or repeat. */
  read(stream: string, options: RangeOptions = {}): AsyncGenerator<Entry> {
    return read(this.#nodes, stream, options);
  }

  /** The newest entry, if the stream has any. */
  async last(stream: string): Promise<Entry | undefined> {
    const shared = (await this.#reads.read(stream, { lastEntry: { stream } }))?.lastEntry;
    if (shared) return shared.entry ? new Entry(shared.entry) : undefined;
    let newest: Entry | undefined;
    // A return from the loop would cancel the call, which a trace shows as an error.
    for await (const entry of this.read(stream, { reverse: true, limit: 1 })) newest = entry;
    return newest;
  }

  /** The entry with this id, if the stream has it. */
  async get(stream: string, id: string): Promise<Entry | undefined> {
    const getEntry = { stream, id: jobIdMessage(id) };
    const shared = (await this.#reads.read(stream, { getEntry }))?.getEntry;
    if (shared) return shared.entry ? new Entry(shared.entry) : undefined;
    const range = { after: idOf(idBefore(getEntry.id)), before: `${getEntry.id.ms}-${BigInt(getEntry.id.seq) + 1n}` };
    let found: Entry | undefined;
    for await (const entry of this.read(stream, { ...range, throwIfTrimmed: false, throwIfLost: false })) found = entry;
    return found;
  }

  /** As `read`, but it waits for further entries. By default, it begins with those appended once the loop has begun. */
  follow(stream: string, options: FollowOptions = {}): AsyncGenerator<Entry> {
    return follow(this.#nodes, stream, options);
  }

  /** The streams whose names begin with `prefix`, by name. */
  streams(prefix = ""): AsyncGenerator<StreamStatus> {
    return listStreams(this.#nodes, prefix);
  }

  /** Sets a time to live: the stream is deleted after this time, whatever is appended meanwhile. The stream must exist. */
  expire(stream: string, ttlMs: number): Promise<void> {
    return expireStream(this.#nodes, stream, ttlMs);
  }

  /**
   * Removes entries for good, with their results and reasons in every group, and the dead letters and scheduled entries that match.
   * Unfinished jobs end as cancelled. After an error, call it again. The bytes stay on the nodes' disks until `weir vacuum`.
   */
  erase(stream: string, options: EraseOptions): Promise<Erased> {
    return erase(this.#nodes, stream, options);
  }

  /** Deletes a stream with its groups. Returns whether it existed. */
  async delete(stream: string): Promise<boolean> {
    const attempt: Attempt<DeleteStreamResponse__Output> = (node, ...rest) => node.streams.deleteStream({ stream }, ...rest);
    return (await this.call(attempt)).existed;
  }

  /** A token that lets a browser read or append over HTTP for a while. */
  issueToken(options: TokenOptions): Promise<string> {
    return issueToken(this.#nodes, options);
  }

  /** A consumer group, which need not exist yet. */
  group(stream: string, name: string): Group {
    const shared = { requests: this.#requests, reads: this.#reads, writes: this.#writes, watches: this.#watches };
    return new Group({ nodes: this.#nodes, ...shared, tracing: this.#tracing, convert: (job) => job, dataOf: () => undefined, storedAs: bytesOf }, stream, name);
  }

  /** A stream whose entries fit a schema, such as one of zod. */
  stream<Input, Output>(name: string, schema: Schema<Input, Output>): Stream<Input, Output> {
    return new Stream(this, name, schema);
  }

  /**
   * Calls any unary method: `(node, ...rest) => node.groups.pauseGroup(request, ...rest)`. Only a `repeatable` request is sent
   * again after an attempt that may have taken effect.
   */
  call<T>(attempt: Attempt<T>, { repeatable = false } = {}): Promise<T> {
    return this.#nodes.call(attempt, repeatable);
  }
}

function entryMessages(entries: readonly (Fields | object)[]): { fields: ReturnType<typeof fieldMessages> }[] {
  if (!Array.isArray(entries)) throw new TypeError("appendAll and appendMulti take an array of entries");
  return entries.map((fields) => ({ fields: fieldMessages(fields) }));
}

/** An undefined `lastId` is refused, since the caller may mean a new stream by it. */
function conditionOf(options: { lastId?: string }): { lastId?: ReturnType<typeof idMessage> } {
  return "lastId" in options ? { lastId: idMessage(String(options.lastId)) } : {};
}

function streamAppendMessage(append: StreamAppend) {
  const { stream, entries, lastId: _lastId, ...rest } = append;
  refuseUnknown(rest);
  return { stream, entries: entryMessages(entries), ...conditionOf(append) };
}

/** A node looks for the request id before it checks the conditions, so no earlier attempt has appended. */
function throwAsConflict(error: unknown): never {
  if (!(error instanceof WeirError) || error.reason !== "LAST_ID_DIFFERS") throw error;
  throw new Conflict(`nothing was appended: ${error.metadata.stream} has the last id ${error.metadata.last_id}`, error);
}

function dueOf({ delayMs, at, everyMs, cron, zone, noOverlap, ...rest }: When): ScheduleRequest {
  refuseUnknown(rest);
  if ([delayMs, at, everyMs, cron].filter((it) => it !== undefined).length !== 1 || (zone && !cron)) {
    throw new TypeError("give one of delayMs, at, everyMs and cron; zone goes with cron");
  }
  checkFlags({ noOverlap: noOverlap ?? false });
  if (noOverlap && everyMs === undefined && !cron) throw new TypeError("noOverlap goes with everyMs or cron");
  if (delayMs !== undefined) return { delayMs: whole("delayMs", delayMs) };
  // `Number` would make a time in 1970 of null, true or empty text, and the entry would be due at once.
  if (at !== undefined && !types.isDate(at) && typeof at !== "number") throw new TypeError("at must be a Date, or a Unix time in milliseconds");
  if (at !== undefined) return { timeMs: whole("at", Number(at)) };
  return { repeat: { everyMs: whole("everyMs", everyMs), cron, zone, noOverlap } };
}

function addIfUnknown(metadata: Record<string, string>): (error: unknown) => never {
  return (error) => {
    if (error instanceof UnknownOutcome) Object.assign(error.metadata, metadata);
    throw error;
  };
}

/** The producer and the request id by which a node knows a repeated append, if the caller has chosen them. */
function ownId(options: AppendOptions): { producer?: string; requestId?: string; firstWins?: boolean } {
  const { requestId, producer, firstWins = false, ...rest } = checkedOptions(options, '{ requestId: "order-7" }');
  refuseUnknown(rest);
  checkFlags({ firstWins });
  return requestId === undefined ? {} : { ...requestFields({ requestId, producer }), firstWins };
}
