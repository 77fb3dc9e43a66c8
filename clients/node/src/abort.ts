// Lets any number of calls share one `AbortSignal`. Node.js warns of a leak once a signal has eleven listeners, so all get one.

const callbacksOf = new WeakMap<AbortSignal, Set<() => void>>();

function callAll(this: AbortSignal): void {
  for (const callback of callbacksOf.get(this) ?? []) callback();
}

/** Returns a function that withdraws the callback. */
export function onAbort(signal: AbortSignal, callback: () => void): () => void {
  const callbacks = callbacksOf.get(signal) ?? new Set<() => void>();
  callbacksOf.set(signal, callbacks.add(callback));
  // Adding the same listener again changes nothing.
  signal.addEventListener("abort", callAll);
  return () => {
    if (callbacks.delete(callback) && callbacks.size === 0) signal.removeEventListener("abort", callAll);
  };
}
