// Spans after OpenTelemetry's conventions for messaging. `docs/guides/traces.md` describes them.

import type * as OpenTelemetry from "@opentelemetry/api";
import { fieldMessages } from "./entry";
import { type Job, Snooze } from "./job";
import type { Names } from "./worker";

type NewEntry = { fields: ReturnType<typeof fieldMessages> };

export interface Tracing {
  /** Runs a write in its span, whose context it adds to the entries. */
  sending<T>(stream: string, entries: NewEntry[], send: () => Promise<T>, isRecurring?: boolean): Promise<T>;
  /** Runs a handler in its span. */
  processing<T>(names: Names, work: Job | Job[], handle: () => Promise<T>): Promise<T>;
}

/** The member of `tracestate` that marks the entries of a recurring schedule. Their trace would never end. */
const LINK_ONLY = { key: "weir", value: "link" };

const TRACEPARENT = Buffer.from("traceparent");

export function tracingOf(isOn?: boolean): Tracing {
  if (!isOn) return { sending: (_stream, _entries, send) => send(), processing: (_names, _work, handle) => handle() };
  try {
    return new Spans(require("@opentelemetry/api"));
  } catch (cause) {
    throw new Error("tracing needs OpenTelemetry: npm install @opentelemetry/api", { cause });
  }
}

class Spans implements Tracing {
  readonly #tracer: OpenTelemetry.Tracer;

  constructor(private readonly api: typeof OpenTelemetry) {
    this.#tracer = api.trace.getTracer("weir");
  }

  sending<T>(stream: string, entries: NewEntry[], send: () => Promise<T>, isRecurring = false): Promise<T> {
    const attributes = attributesOf("send", stream);
    if (entries.length > 1) attributes["messaging.batch.message_count"] = entries.length;
    return this.#tracer.startActiveSpan(`send ${stream}`, { kind: this.api.SpanKind.PRODUCER, attributes }, (span) => {
      const context = fieldMessages(this.#fieldsOf(span.spanContext(), isRecurring));
      for (const { fields } of entries) {
        if (fields.length > 0 && !fields.some((it) => TRACEPARENT.equals(it.name))) fields.push(...context);
      }
      return this.#endAfter(span, send);
    });
  }

  processing<T>({ stream, group }: Names, work: Job | Job[], handle: () => Promise<T>): Promise<T> {
    const attributes = attributesOf("process", stream);
    attributes["messaging.consumer.group.name"] = group;
    const senders = [work].flat().map((job) => this.#senderOf(job)).filter(this.api.isSpanContextValid);
    let parent = this.api.ROOT_CONTEXT;
    if (Array.isArray(work)) {
      attributes["messaging.batch.message_count"] = work.length;
    } else {
      attributes["messaging.message.id"] = work.id;
      attributes["messaging.weir.delivery_count"] = work.deliveries;
      const [sender] = senders;
      if (sender && sender.traceState?.get(LINK_ONLY.key) !== LINK_ONLY.value) parent = this.api.trace.setSpanContext(parent, sender);
    }
    const options = { kind: this.api.SpanKind.CONSUMER, attributes, links: senders.map((context) => ({ context })) };
    return this.#tracer.startActiveSpan(`process ${stream}`, options, parent, (span) => this.#endAfter(span, handle));
  }

  /** Always in W3C's form, whatever propagator the program has, since a worker in another language must read it. */
  #fieldsOf(context: OpenTelemetry.SpanContext, isRecurring: boolean): object {
    if (!this.api.isSpanContextValid(context)) return {};
    const { traceId, spanId, traceFlags, traceState = this.api.createTraceState() } = context;
    const traceparent = `00-${traceId}-${spanId}-${traceFlags.toString(16).padStart(2, "0")}`;
    const tracestate = (isRecurring ? traceState.set(LINK_ONLY.key, LINK_ONLY.value) : traceState).serialize();
    return tracestate ? { traceparent, tracestate } : { traceparent };
  }

  #senderOf(job: Job): OpenTelemetry.SpanContext {
    const [, traceId = "", spanId = "", flags = ""] = job.get("traceparent")?.split("-") ?? [];
    const traceState = this.api.createTraceState(job.get("tracestate"));
    return { traceId, spanId, traceFlags: Number.parseInt(flags, 16) || 0, traceState, isRemote: true };
  }

  async #endAfter<T>(span: OpenTelemetry.Span, work: () => Promise<T>): Promise<T> {
    try {
      return await work();
    } catch (error) {
      if (error instanceof Snooze) throw error;
      const known = error instanceof Error ? error : undefined;
      if (known) span.recordException(known);
      span.setAttribute("error.type", known?.constructor.name ?? "_OTHER");
      span.setStatus({ code: this.api.SpanStatusCode.ERROR, message: known?.message });
      throw error;
    } finally {
      span.end();
    }
  }
}

function attributesOf(operation: string, stream: string): OpenTelemetry.Attributes {
  return {
    "messaging.system": "weir",
    "messaging.operation.name": operation,
    "messaging.operation.type": operation,
    "messaging.destination.name": stream,
  };
}
