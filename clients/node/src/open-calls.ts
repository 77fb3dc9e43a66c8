// `OpenCalls`: for each node, one call of a method whose numbered questions are answered in any order. A call stays open while
// it is in use, and for `LINGER_MS` longer.

import type { ClientDuplexStream, Metadata } from "@grpc/grpc-js";
import { WeirError } from "./errors";
import type { Node } from "./node";
import type { Nodes } from "./nodes";

/** Long enough for a program's next question, which then saves opening a call. An open call keeps the program running. */
export const LINGER_MS = 100;

/** One method, and how its responses become numbered answers. */
export interface Method<Request, Response, Answer> {
  open(stubs: Node, metadata: Metadata): ClientDuplexStream<Request, Response>;
  answersIn(response: Response): Iterable<[number: string, answer: Answer]>;
}

export interface Listener<Answer> {
  onAnswer(answer: Answer): void;
  /** The call has ended without the answer. `failure` is what grpc-js or `Nodes` has thrown. */
  onEnd(failure: unknown, wasSent: boolean): void;
}

export class OpenCalls<Request, Response, Answer> {
  readonly #byNode = new Map<Node, OpenCall<Request, Response, Answer>>();

  constructor(private readonly nodes: Nodes, private readonly method: Method<Request, Response, Answer>) {}

  at(node: Node): OpenCall<Request, Response, Answer> {
    const open = this.#byNode.get(node);
    if (open?.takesQuestions) return open;
    open?.retire();
    const call = new OpenCall(this.nodes, node, this.method);
    this.#byNode.set(node, call);
    return call;
  }

  /** Ends the newest call of each node, without waiting for its answers. */
  close(): void {
    for (const call of this.#byNode.values()) call.abandon(new WeirError("the client is closed"));
  }
}

export class OpenCall<Request, Response, Answer> {
  readonly #listeners = new Map<number, Listener<Answer>>();
  readonly #generation: number;
  #call?: ClientDuplexStream<Request, Response>;
  /** The requests until the node is reached. */
  readonly #unsent: Request[] = [];
  #lastNumber = 0;
  #isRetired = false;
  #answeredAt = -Infinity;
  #linger?: NodeJS.Timeout;

  constructor(private readonly nodes: Nodes, private readonly node: Node, method: Method<Request, Response, Answer>) {
    this.#generation = nodes.generation;
    this.#open(method).catch((failure) => this.#fail(failure, false));
  }

  get takesQuestions(): boolean {
    return !this.#isRetired && this.#generation === this.nodes.generation;
  }

  /** Whether the node has just shown that it is there. */
  get isFresh(): boolean {
    return performance.now() - this.#answeredAt < LINGER_MS;
  }

  /** False while it is certain that nothing has been sent. */
  get hasBegun(): boolean {
    return this.#call !== undefined;
  }

  awaits(number: number): boolean {
    return this.#listeners.has(number);
  }

  /** Returns the number for a new question. */
  expect(listener: Listener<Answer>): number {
    this.#listeners.set(++this.#lastNumber, listener);
    return this.#lastNumber;
  }

  forget(number: number): void {
    if (!this.#listeners.delete(number) || this.#listeners.size > 0) return;
    if (this.#isRetired) this.#end();
    else this.#linger = this.#linger?.refresh() ?? setTimeout(() => this.#listeners.size > 0 || this.retire(), LINGER_MS).unref();
  }

  send(request: Request): void {
    if (!this.#call) this.#unsent.push(request);
    else if (this.#call.writable) this.#call.write(request);
  }

  /** Lets later questions open a new call. This one ends when it has all its answers. */
  retire(): void {
    if (this.#isRetired) return;
    this.#isRetired = true;
    if (this.#listeners.size === 0) this.#end();
  }

  /** Ends the call without waiting for its answers. */
  abandon(failure: WeirError): void {
    if (this.#listeners.size === 0) this.retire();
    else this.#call?.cancel();
    this.#fail(failure, this.hasBegun);
  }

  /** A trace would show a cancelled call as an error, so the node gets the time to end it. */
  #end(): void {
    const call = this.#call;
    clearTimeout(this.#linger);
    call?.end();
    const timer = setTimeout(() => call?.cancel(), 10 * LINGER_MS).unref();
    call?.once("status", () => clearTimeout(timer));
  }

  async #open(method: Method<Request, Response, Answer>): Promise<void> {
    const { nodes } = this;
    const connection = await nodes.reserve(this.node, nodes.firstAttemptMs);
    if (this.#isRetired && this.#listeners.size === 0) return void connection.openCallsCount--;
    const call = nodes.watch(this.node, method.open(connection.stubs, nodes.metadataFor(this.node)));
    let failure: unknown = new WeirError("the node has ended the call");
    call.on("data", (response: Response) => {
      this.#answeredAt = performance.now();
      for (const [number, answer] of method.answersIn(response)) {
        const listener = this.#listeners.get(Number(number));
        this.forget(Number(number));
        listener?.onAnswer(answer);
      }
    });
    call.on("error", (error) => {
      failure = error;
    });
    call.on("status", () => {
      this.#isRetired = true;
      connection.openCallsCount--;
      // The responses that came before the status may still be buffered.
      setImmediate(() => this.#fail(failure, true));
    });
    this.#call = call;
    for (const request of this.#unsent.splice(0)) call.write(request);
  }

  #fail(failure: unknown, wasSent: boolean): void {
    this.#isRetired = true;
    const listeners = [...this.#listeners.values()];
    this.#listeners.clear();
    for (const listener of listeners) listener.onEnd(failure, wasSent);
  }
}
