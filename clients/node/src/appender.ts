// Sends the appends of one turn of the event loop in batches.
//
// A batch gets one attempt. An append that has no id after it goes on alone, which is safe because it has a request id. So
// each gets its own retries and its own error.

import { idOf } from "./entry";
import type { WeirError } from "./errors";
import type { AppendManyResponse__Output } from "./generated/weir/v1/AppendManyResponse";
import type { AppendResponse__Output } from "./generated/weir/v1/AppendResponse";
import type { Attempt, Attempts, Nodes } from "./nodes";
import { v1 } from "./protos";

const BATCH_APPENDS = 512;
/** A larger append goes alone, since it would gain little and hold up the others. */
const APPEND_BYTES = 2048;

interface Request {
  stream: Buffer;
  fields: { name: Uint8Array; value: Uint8Array }[];
  producer: string;
  requestId: string;
}

interface Waiting {
  request: Request;
  resolve(id: string | Promise<string>): void;
}

export class Appender {
  #waiting: Waiting[] = [];

  constructor(private readonly nodes: Nodes) {}

  append(request: Request): Promise<string> {
    const bytes = request.fields.reduce((sum, { name, value }) => sum + name.length + value.length, 0);
    if (bytes > APPEND_BYTES) {
      // Appends are sent in the order of their calls.
      this.#sendWaiting();
      return this.#sendAlone(request);
    }
    return new Promise((resolve) => {
      const count = this.#waiting.push({ request, resolve });
      if (count === 1) setImmediate(this.#sendWaiting);
      if (count === BATCH_APPENDS) this.#sendWaiting();
    });
  }

  readonly #sendWaiting = (): void => {
    const batch = this.#waiting;
    this.#waiting = [];
    if (batch.length > 1) void this.#sendBatch(batch);
    else batch[0]?.resolve(this.#sendAlone(batch[0].request));
  };

  async #sendBatch(batch: Waiting[]): Promise<void> {
    const attempts = { mayHaveHappened: false, mayRetry: false };
    const appends = batch.map((it) => it.request);
    const response = await this.nodes.call(appendMany(appends), true, attempts).catch((error: Partial<WeirError>) => {
      // A node that stops may send results before its refusal, which says nothing about them.
      attempts.mayHaveHappened ||= error.reason === "STOPPING";
      return undefined;
    });
    for (const [at, { request, resolve }] of batch.entries()) {
      const result = response?.results[at];
      if (result?.appended) {
        resolve(idOf(result.appended.id));
      } else {
        const mayHaveHappened = result ? result.failure?.metadata.outcome !== "NONE" : attempts.mayHaveHappened;
        resolve(this.#sendAlone(request, { mayHaveHappened, mayRetry: true }));
      }
    }
  }

  async #sendAlone(request: Request, attempts?: Attempts): Promise<string> {
    const attempt: Attempt<AppendResponse__Output> = (node, ...rest) => node.streams.append(request, ...rest);
    return idOf((await this.nodes.call(attempt, true, attempts)).id);
  }
}

/** With one request, `AppendMany` has one response, so it can be made as a unary call. */
function appendMany(appends: Request[]): Attempt<AppendManyResponse__Output> {
  const { path, requestSerialize, responseDeserialize } = v1.Streams.service.AppendMany;
  return (node, ...rest) => node.streams.makeUnaryRequest(path, requestSerialize, responseDeserialize, { appends }, ...rest);
}
