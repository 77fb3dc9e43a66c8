// Tells a proxy without a route from a node that lacks a method. A proxy that restarts may answer 404, which gRPC turns into
// `UNIMPLEMENTED`. A node sends that code with details.

import { InterceptingCall, type Interceptor, type Listener, status } from "@grpc/grpc-js";

const CONSUME = "/weir.v1.Groups/Consume";
const SETTLE = "/weir.v1.Groups/Settle";

/** For all stubs of one client. It makes that code temporary for each method that has worked. */
export function retryKnownMethods(): Interceptor {
  const known = new Set<string>();
  return (options, nextCall) => {
    const { path } = options.method_definition;
    const listener: Listener = {
      onReceiveMessage(message, next) {
        // A unary call that fails also gets a message, which is null.
        if (message) known.add(path);
        // A node that serves the one also serves the other.
        if (message && path === CONSUME) known.add(SETTLE);
        next(message);
      },
      onReceiveStatus(end, next) {
        const isBare = end.code === status.UNIMPLEMENTED && end.metadata.get("grpc-status-details-bin").length === 0;
        if (!isBare || !known.has(path)) return next(end);
        const details = `a proxy has no route for this call: ${end.details}`;
        next({ ...end, code: status.UNAVAILABLE, details });
      },
    };
    return new InterceptingCall(nextCall(options), { start: (metadata, _, next) => next(metadata, listener) });
  };
}
