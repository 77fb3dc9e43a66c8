// The connections to the nodes, and the attempts of a call at one after the other.

import { setTimeout as sleep } from "node:timers/promises";
import { type CallOptions, credentials, Metadata, type requestCallback } from "@grpc/grpc-js";
import { errorOf, Unavailable, UnknownOutcome, type WeirError } from "./errors";
import type { ClusterClient } from "./generated/weir/v1/Cluster";
import type { GroupsClient } from "./generated/weir/v1/Groups";
import type { StreamsClient } from "./generated/weir/v1/Streams";
import { v1 } from "./protos";

/** Above the largest entry that a node can be configured for. */
export const MESSAGE_BYTES_MAX = 72 << 20;

/** The time doubles after each attempt that has used it up, for a slow line or a busy cluster. */
const FIRST_ATTEMPT_MS = 2000;

const CHANNEL_OPTIONS = {
  "grpc.max_receive_message_length": MESSAGE_BYTES_MAX,
  // Only a ping shows that the node of a call without a deadline is frozen.
  "grpc.keepalive_time_ms": 2000,
  "grpc.keepalive_timeout_ms": 5000,
  "grpc.max_reconnect_backoff_ms": 1000,
};

/** Certificates in PEM. Without `ca`, the usual public authorities are trusted. */
export interface Tls {
  ca?: Buffer;
  cert?: Buffer;
  key?: Buffer;
}

/** The generated stubs for one node. */
export interface Node {
  address: string;
  streams: StreamsClient;
  groups: GroupsClient;
  cluster: ClusterClient;
}

/** Starts one attempt. It passes all arguments but the first on to a stub. */
export type Attempt<T> = (node: Node, login: Metadata, options: CallOptions, done: requestCallback<T>) => unknown;

export interface Settings {
  user?: string;
  password?: string;
  tls?: Tls;
  /** For all attempts of a call; 15,000 by default. */
  timeoutMs?: number;
}

/** All calls go to one node, until it fails. */
export class Nodes {
  current: Node;
  readonly login = new Metadata();
  readonly timeoutMs: number;
  readonly #all: Node[];
  #hasAnswer = false;

  constructor(addresses: readonly string[], { user, password, tls, timeoutMs = 15_000 }: Settings) {
    const areValid = addresses.every((address) => address.includes(":") && !address.includes("://"));
    this.#all = areValid ? addresses.map((address) => connect(address, tls)) : [];
    if (!this.#all[0]) throw new TypeError('name the gRPC ports of the nodes, such as "127.0.0.1:6381,127.0.0.1:6391"');
    this.current = this.#all[0];
    this.timeoutMs = timeoutMs;
    const login = Buffer.from(`${user || "default"}:${password ?? ""}`).toString("base64");
    if (user || password) this.login.set("authorization", `Basic ${login}`);
  }

  close(): void {
    for (const node of this.#all) node.streams.close();
  }

  /** Leaves a node that doesn't serve. Calls that fail there together move on by one node only. */
  noteFailure(node: Node, failure: unknown): WeirError {
    const error = errorOf(failure);
    if (error.isTemporary && error.reason !== "OVERLOADED" && node === this.current) {
      this.current = this.#all[(this.#all.indexOf(node) + 1) % this.#all.length] ?? node;
    }
    return error;
  }

  /** Sends a request until a node answers it, or it must not be sent again. */
  async call<T>(attempt: Attempt<T>, repeatable: boolean): Promise<T> {
    const deadline = performance.now() + this.timeoutMs;
    let limitMs = FIRST_ATTEMPT_MS;
    let mayHaveHappened = false;
    for (let failures = 0; ; failures++) {
      const node = this.current;
      const began = performance.now();
      let isSent = false;
      let error: WeirError;
      try {
        const timeoutMs = Math.min(limitMs, deadline - began);
        // grpc-js doesn't say whether a failed call was sent, so the node must first show that it is there.
        if (!repeatable || !this.#hasAnswer) await this.probe(node, timeoutMs);
        isSent = true;
        return await this.#send(node, attempt, repeatable ? timeoutMs : deadline - performance.now());
      } catch (failure) {
        error = this.noteFailure(node, failure);
      }
      const outcome = error.metadata.outcome ?? (error.isTemporary ? "UNKNOWN" : "NONE");
      mayHaveHappened ||= isSent && outcome !== "NONE";
      const mayRepeat = error.isTemporary && (repeatable || !mayHaveHappened);
      const pause = pauseMs(failures);
      if (!mayRepeat || performance.now() + pause >= deadline) {
        if (this.#hasAnswer || !error.isTemporary) throw lastError(error, mayHaveHappened);
        throw new Unavailable(`no node has answered; check TLS, and that these are gRPC ports (6381, not 6379): ${error.message}`, error);
      }
      if (performance.now() - began > limitMs / 2) limitMs *= 2;
      await sleep(pause);
    }
  }

  /** Fails unless the node answers. A call without a deadline needs this: grpc-js waits for ever to connect to a frozen node. */
  async probe(node: Node, timeoutMs = CHANNEL_OPTIONS["grpc.keepalive_timeout_ms"]): Promise<void> {
    const same = (bytes: Buffer) => bytes;
    const check: Attempt<Buffer> = ({ streams }, ...rest) =>
      streams.makeUnaryRequest("/grpc.health.v1.Health/Check", same, same, Buffer.alloc(0), ...rest);
    await this.#send(node, check, timeoutMs);
    this.#hasAnswer = true;
  }

  #send<T>(node: Node, attempt: Attempt<T>, timeoutMs: number): Promise<T> {
    return new Promise((resolve, reject) => {
      const options = { deadline: Date.now() + Math.ceil(timeoutMs) };
      attempt(node, this.login, options, (error, response) => (error ? reject(error) : resolve(response as T)));
    });
  }
}

function connect(address: string, tls?: Tls): Node {
  const security = tls ? credentials.createSsl(tls.ca, tls.key, tls.cert) : credentials.createInsecure();
  const streams = new v1.Streams(address, security, CHANNEL_OPTIONS);
  const shared = { channelOverride: streams.getChannel() };
  return { address, streams, groups: new v1.Groups(address, security, shared), cluster: new v1.Cluster(address, security, shared) };
}

/** The error of a whole call, from that of its last attempt. */
export function lastError(error: WeirError, mayHaveHappened: boolean): WeirError {
  if (mayHaveHappened) {
    return new UnknownOutcome(`no node has confirmed the call, which may have taken effect: ${error.message}`, error);
  }
  return error.isTemporary ? new Unavailable(`no node has served the call in time: ${error.message}`, error) : error;
}

/** The time before the next attempt. It varies, so that clients don't return together. */
export function pauseMs(failures: number): number {
  return (Math.min(50 * 2 ** failures, 1000) * (1 + Math.random())) / 2;
}
