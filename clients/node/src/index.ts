// Client and worker for Weir.

export { type AppendOptions, Client, type ClientOptions, type ReadOptions, type When } from "./client";
export { Entry, type Fields } from "./entry";
export { Unavailable, UnknownOutcome, WeirError } from "./errors";
export type { Group, GroupOptions } from "./group";
export { Job, Reject, Retry } from "./job";
export type { Node, Tls } from "./nodes";
export { v1 } from "./protos";
export type { Handler, WorkOptions } from "./worker";
