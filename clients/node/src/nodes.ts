// The connections to the nodes, and the attempts of a call at one after the other.

import { EventEmitter } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { type CallOptions, connectivityState, Metadata, type requestCallback, status } from "@grpc/grpc-js";
import { errorOf, Failure, Unavailable, UnknownOutcome, WeirError } from "./errors";
import { Gate } from "./gate";
import type { Leader__Output } from "./generated/weir/v1/Leader";
import { retryKnownMethods } from "./known-methods";
import { type Leader, Leaders, PROBE_TIMEOUT_MS } from "./leaders";
import { acceptsConnections, connect, type Node, PING_TIMEOUT_MS, proxyHint, type Tls } from "./node";
import { SilentCall } from "./silence";

/** The time doubles after each attempt that has used it up, for a slow line or a busy cluster. */
export const FIRST_ATTEMPT_MS = 2000;

/** How long a client with one address keeps a new connection whose calls fail. */
const RECONNECT_AFTER_MS = 1000;

/** The most streaming calls on one connection. By default, HAProxy allows 100 calls, and nginx 128. */
const OPEN_CALLS_MAX = 64;

/** The previous release, and its format. Older nodes would ignore the newer fields of a request. */
const OLDEST_RELEASE = "0.9.0";
const OLDEST_FORMAT = 18;

const NEVER_REACHED = "no node has answered; check TLS, and that these are gRPC ports (6381, not 6379)";

/** Starts one attempt. It passes all arguments but the first on to a stub. */
export type Attempt<T> = (node: Node, metadata: Metadata, options: CallOptions, done: requestCallback<T>) => unknown;

export interface Settings {
  user?: string;
  password?: string;
  tls?: Tls;
  /** For all attempts of a call; 15,000 by default. */
  timeoutMs?: number;
  /** Whether nodes other than on loopback are reached through the proxy that `https_proxy` names; true by default. */
  proxy?: boolean;
}

/** The failed attempt of a write in a batch. */
interface FirstAttempt {
  failure: Failure;
  sentAt: number;
  /** From when the write's timeout counts. */
  since: number;
}

interface Connection {
  stubs: Node;
  openCallsCount: number;
  /** Set while it connects. */
  probe?: Promise<void>;
}

const same = (bytes: Buffer) => bytes;
const checkHealth = ({ streams }: Node, metadata: Metadata, options: CallOptions, done: requestCallback<Buffer>) =>
  streams.makeUnaryRequest("/grpc.health.v1.Health/Check", same, same, Buffer.alloc(0), metadata, options, done);

/** A call about a stream goes to its leader, if that is known and answers. All others go to one node, until it fails. */
export class Nodes {
  current: Node;
  /** What each call sends: the login, and the fences that this client has learnt of. */
  readonly #metadata = new Metadata();
  readonly timeoutMs: number;
  /** The least time for a batch of small calls that may be repeated. */
  readonly firstAttemptMs: number;
  /** Rises when a call that stays open may no longer have the connection and the metadata that a new one would get. */
  generation = 0;
  readonly gates: Record<"unary" | "range" | "follower", Gate>;
  /** That of the cluster; 0 until a node has named it. */
  #format = 0;
  readonly #all: Node[];
  readonly #connections = new Map<Node, Connection[]>();
  readonly #connect: (address: string) => Node;
  readonly #proxy: boolean;
  #leaders: Leaders;
  #connectedAt = performance.now();
  #cluster?: string;
  #hasAnswer = false;
  #isClosed = false;

  constructor(addresses: readonly string[], { user, password, tls, timeoutMs = 15_000, proxy = true }: Settings) {
    const interceptors = [retryKnownMethods()];
    this.#connect = (address) => connect(address, tls, proxy, interceptors);
    this.#proxy = proxy;
    const areValid = addresses.every((address) => address.includes(":") && !address.includes("://"));
    this.#all = areValid ? addresses.map(this.#connect) : [];
    if (!this.#all[0]) throw new TypeError('name the gRPC ports of the nodes, such as "127.0.0.1:6381,127.0.0.1:6391"');
    this.current = this.#all[0];
    this.#leaders = new Leaders(this.#all);
    if (!(typeof timeoutMs === "number" && timeoutMs > 0)) throw new RangeError(`timeoutMs must be a number above 0, not ${timeoutMs}`);
    this.timeoutMs = timeoutMs;
    this.firstAttemptMs = Math.min(FIRST_ATTEMPT_MS, timeoutMs / 4);
    this.gates = { unary: new Gate(timeoutMs), range: new Gate(timeoutMs), follower: new Gate(timeoutMs) };
    const login = Buffer.from(`${user || "default"}:${password ?? ""}`).toString("base64");
    if (user || password) this.#metadata.set("authorization", `Basic ${login}`);
  }

  close(): void {
    this.#isClosed = true;
    this.generation++;
    for (const node of this.#all) this.#disconnect(node);
  }

  /** A call to any but the current node names the expected cluster, since its address may now belong to another one. */
  metadataFor(node: Node): Metadata {
    if (node.address === this.current.address || !this.#cluster) return this.#metadata;
    const metadata = this.#metadata.clone();
    metadata.set("weir-expected-cluster", this.#cluster);
    return metadata;
  }

  /** Undefined if the client knows no leader that it reaches. It then begins to look for one. */
  leaderOf(stream: string): Leader {
    const nodeId = this.#leaders.leaderId(stream);
    if (nodeId === undefined) return undefined;
    const leader = this.#leaders.nodeWith(nodeId);
    if (leader || this.#isClosed) return leader;
    for (const node of this.#leaders.takeDueProbes(performance.now())) void this.#askForId(node);
  }

  /** It changes nothing else, since the node may be that of another cluster. */
  async #askForId(node: Node): Promise<void> {
    const isProxied = this.#proxy && proxyHint(node.address) !== "";
    if (!(isProxied || (await acceptsConnections(node, PROBE_TIMEOUT_MS))) || this.#isClosed) return;
    const call = checkHealth(node, this.metadataFor(node), { deadline: Date.now() + PROBE_TIMEOUT_MS }, () => {});
    call.once("metadata", (said: Metadata) => this.#noteNode(node, said));
  }

  /** The node for a result of `leaderOf`. That is the current one if the leader has failed since. */
  nodeAt(leader: Leader): Node {
    return leader && this.#leaders.isReached(leader) ? leader : this.current;
  }

  nodeFor(stream?: string): Node {
    return this.nodeAt(stream ? this.leaderOf(String(stream)) : undefined);
  }

  noteLeaders(leaders: readonly Leader__Output[]): void {
    for (const leader of leaders) this.#leaders.noteLeader(leader, performance.now());
  }

  /** The first one also carries the unary calls. */
  #connectionsOf(node: Node): Connection[] {
    const connections = this.#connections.get(node) ?? [{ stubs: node, openCallsCount: 0 }];
    this.#connections.set(node, connections);
    return connections;
  }

  #disconnect(node: Node): void {
    // grpc-js resolves an IP address in the next turn, even if its channel was closed meanwhile, and would then connect for ever.
    for (const { stubs } of this.#connectionsOf(node)) setImmediate((streams) => streams.close(), stubs.streams);
    this.#connections.delete(node);
  }

  #checkOpen(): void {
    if (this.#isClosed) throw new Error("the client is closed");
  }

  /** A connection with room for one more streaming call. The caller lowers its `openCallsCount` when that has ended. */
  async reserve(node: Node, timeoutMs = PING_TIMEOUT_MS): Promise<Connection> {
    this.#checkOpen();
    const all = this.#connectionsOf(node);
    const connection = all.find((it) => it.openCallsCount < OPEN_CALLS_MAX) ?? { stubs: this.#connect(node.address), openCallsCount: 0 };
    if (!all.includes(connection)) all.push(connection);
    connection.openCallsCount++;
    try {
      // grpc-js waits for ever to connect to a frozen node.
      if (!this.#hasAnswer || connection.stubs.streams.getChannel().getConnectivityState(false) !== connectivityState.READY) {
        connection.probe ??= this.#probe(connection.stubs, Math.min(timeoutMs, PING_TIMEOUT_MS)).finally(() => {
          connection.probe = undefined;
        });
      }
      await connection.probe;
      if (this.#connections.get(node) !== all) throw new WeirError("the connection was replaced");
      return connection;
    } catch (failure) {
      connection.openCallsCount--;
      throw failure;
    }
  }

  /** Leaves a node that doesn't serve. Calls that fail there together move on by one node only. */
  noteFailure(node: Node, failure: unknown): WeirError {
    const error = errorOf(failure);
    if (error.isTemporary && error.reason === "" && this.#proxy) error.message += proxyHint(node.address);
    if (!error.isTemporary || error.reason === "OVERLOADED") return error;
    this.generation++;
    this.#leaders.noteFailure(node, performance.now());
    if (node === this.current) {
      this.current = this.#all[(this.#all.indexOf(node) + 1) % this.#all.length] ?? node;
      if (node === this.current && !(error instanceof SilentCall)) this.#reconnect(node);
    }
    return error;
  }

  /** The only address may be that of a load balancer, which gives a new connection to another node. Open calls go on. */
  #reconnect(node: Node): void {
    if (this.#isClosed || performance.now() - this.#connectedAt < RECONNECT_AFTER_MS) return;
    this.#disconnect(node);
    Object.assign(node, this.#connect(node.address));
    this.#connectedAt = performance.now();
  }

  /** Sends a request until a node answers it, or it must not be sent again. With a `stream`, it goes to that one's leader. */
  call<T>(attempt: Attempt<T>, repeatable: Repeatable<T>, stream?: string): Promise<T> {
    return this.gates.unary.inTurn((deadline) => this.callAtOnce(attempt, repeatable, stream, deadline));
  }

  /** As `call`, after a first attempt in a batch. */
  async callAgain<T>(attempt: Attempt<T>, repeatable: Repeatable<T>, stream: string, { failure, sentAt, since }: FirstAttempt): Promise<T> {
    if (!failure.mayHaveHappened) return this.gates.unary.inTurn((deadline) => this.callAtOnce(attempt, repeatable, stream, deadline), since);
    // A schedule is safe to repeat only for one timeout after its first attempt.
    const deadline = sentAt + this.timeoutMs;
    if (deadline <= performance.now()) throw this.lastError(failure);
    return this.callAtOnce(attempt, repeatable, stream, deadline, true);
  }

  /** As `call`, but it waits for no other call. */
  async callAtOnce<T>(
    attempt: Attempt<T>,
    repeatable: Repeatable<T>,
    stream?: string,
    deadline = performance.now() + this.timeoutMs,
    mayHaveHappened = false,
  ): Promise<T> {
    let limitMs = FIRST_ATTEMPT_MS;
    for (let failures = 0; ; failures++) {
      const began = performance.now();
      const response = await this.once(this.nodeFor(stream), attempt, Math.min(limitMs, deadline - began), repeatable ? undefined : deadline);
      if (!(response instanceof Failure)) {
        if (mayHaveHappened && typeof repeatable === "function" && !repeatable(response)) throw new UnknownOutcome(INCONCLUSIVE);
        return response;
      }
      mayHaveHappened ||= response.mayHaveHappened;
      const mayRepeat = response.error.isTemporary && (repeatable || !mayHaveHappened);
      const pause = pauseMs(failures);
      if (!mayRepeat || performance.now() + pause >= deadline) throw this.lastError(new Failure(response.error, mayHaveHappened));
      if (performance.now() - began > limitMs / 2) limitMs *= 2;
      await sleep(pause);
    }
  }

  /** One attempt. A request that can't be repeated has a `deadline`, and the limit is then for reaching the node. */
  async once<T>(node: Node, attempt: Attempt<T>, limitMs: number, deadline?: number): Promise<T | Failure> {
    this.#checkOpen();
    let isSent = false;
    try {
      // grpc-js doesn't say whether a failed call was sent, so the node must first show that it is there.
      if (deadline !== undefined || !this.#hasAnswer) await this.#probe(node, limitMs);
      isSent = true;
      return await this.#send(node, attempt, deadline === undefined ? limitMs : deadline - performance.now());
    } catch (failure) {
      const error = this.noteFailure(node, failure);
      return isSent ? new Failure(error) : new Failure(error, false);
    }
  }

  /** The error of a whole call, from that of its last attempt. */
  lastError({ error, mayHaveHappened }: Failure): WeirError {
    if (mayHaveHappened) {
      return new UnknownOutcome(`no node has confirmed the call, which may have taken effect: ${error.message}`, error);
    }
    const summary = this.#hasAnswer ? "no node has served the call in time" : NEVER_REACHED;
    return error.isTemporary ? new Unavailable(`${summary}: ${error.message}`, error) : error;
  }

  /** Fails unless the node answers. The first answer, which precedes every other call, must come from a cluster that is new enough. */
  async #probe(node: Node, timeoutMs: number): Promise<void> {
    await this.#send(node, checkHealth, timeoutMs);
    if (!this.#hasAnswer && this.#format < OLDEST_FORMAT) {
      // A node names no format, or the first one, until it has learnt that of its cluster.
      if (this.#format <= 1) throw new WeirError(`the node is starting, or runs a version before ${OLDEST_RELEASE}`);
      const message = `the cluster's format is ${this.#format}: upgrade all nodes to ${OLDEST_RELEASE} or later, then run \`weir upgrade finish\``;
      throw new WeirError(message, { code: status.FAILED_PRECONDITION, reason: "FORMAT_TOO_OLD" });
    }
    this.#hasAnswer = true;
  }

  #send<T>(node: Node, attempt: Attempt<T>, timeoutMs: number): Promise<T> {
    return new Promise((resolve, reject) => {
      const options = { deadline: Date.now() + Math.ceil(timeoutMs) };
      const call = attempt(node, this.metadataFor(node), options, (error, response) => (error ? reject(error) : resolve(response as T)));
      if (call instanceof EventEmitter) this.watch(node, call);
    });
  }

  /** Learns from the headers of a call's response, whether the call is unary or streaming. Returns the call. */
  watch<Call extends EventEmitter>(node: Node, call: Call): Call {
    return call.once("metadata", (said: Metadata) => {
      this.#noteCluster(said);
      this.#noteNode(node, said);
      const [firstSlot, lastSlot, nodeId] = said.get("weir-leader")[0]?.toString().split(/[-=]/) ?? [];
      if (nodeId) this.noteLeaders([{ firstSlot: Number(firstSlot), lastSlot: Number(lastSlot), nodeId }]);
    });
  }

  #noteNode(node: Node, said: Metadata): void {
    const [nodeId] = said.get("weir-node");
    if (nodeId && said.get("weir-cluster")[0] === this.#cluster) this.#leaders.noteAnswer(node, String(nodeId), performance.now());
  }

  /** Learns which cluster has answered. The clusters that it has fenced will refuse this client's calls. */
  #noteCluster(said: Metadata): void {
    this.#format = Number(said.get("weir-format")[0] ?? 0);
    const [fences] = said.get("weir-fences");
    if (fences) this.#metadata.set("weir-fences", fences);
    const cluster = said.get("weir-cluster")[0]?.toString() ?? this.#cluster;
    if (this.#cluster && cluster !== this.#cluster) {
      process.emitWarning(`the client now talks to cluster ${cluster}, and no longer to ${this.#cluster}`, "WeirWarning");
      this.#leaders = new Leaders(this.#all);
    }
    this.#cluster = cluster;
  }
}

/** The time before the next attempt. It varies, so that clients don't return together. */
export function pauseMs(failures: number): number {
  return (Math.min(50 * 2 ** failures, 1000) * (1 + Math.random())) / 2;
}

/**
 * Whether a call is sent again after an attempt that may have taken effect. With a function, the call is sent again, and the function
 * says whether the response to that repeat still tells what has happened.
 */
export type Repeatable<T> = boolean | ((response: T) => boolean);

const INCONCLUSIVE = "the reply to an attempt was lost, and the repeated call can't tell whether that attempt has taken effect";
