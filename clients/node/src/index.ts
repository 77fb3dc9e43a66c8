// Client and worker for Weir.

export { type AppendOptions, Client, type ClientOptions, type ReadOptions, type When } from "./client";
export { Entry, type Fields } from "./entry";
export { Unavailable, UnknownOutcome, WeirError } from "./errors";
export type { DeclareOptions, Depth, Group, GroupOptions, PolicyOptions } from "./group";
export { type Handler, Job, Reject, Retry, Snooze } from "./job";
export type { Node, Tls } from "./node";
export { v1 } from "./protos";
export type { WorkOptions } from "./worker";
