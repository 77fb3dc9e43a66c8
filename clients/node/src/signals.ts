// Stops workers at SIGTERM and Ctrl-C, with one listener for all of them.

/** Signals within this time count as one. `timeout` and `npm run` pass on a signal that the whole group has got. */
const SAME_SIGNAL_WITHIN_MS = 1000;

const stops = new Set<() => void>();
let isListening = false;
let leaving: NodeJS.Timeout | undefined;

/** Calls `stop` at a signal, until the returned function is called. A later signal has its usual effect. */
export function stopAtSignals(stop: () => void): () => void {
  if (!isListening) process.on("SIGTERM", onSignal).on("SIGINT", onSignal);
  isListening = true;
  stops.add(stop);
  return () => {
    stops.delete(stop);
    if (stops.size === 0 && !leaving) leave();
  };
}

function onSignal(): void {
  leaving ??= setTimeout(leave, SAME_SIGNAL_WITHIN_MS).unref();
  for (const stop of stops) stop();
  stops.clear();
}

function leave(): void {
  leaving = undefined;
  // A worker may have begun since the signal.
  if (stops.size > 0) return;
  process.off("SIGTERM", onSignal).off("SIGINT", onSignal);
  isListening = false;
}
