// Client and worker for Weir.

export type { BatchHandler, BatchOptions } from "./batches";
export { type AppendOptions, Client, type ClientOptions, type StreamAppend, type When } from "./client";
export { Entry, type Fields } from "./entry";
export type { Erased, EraseOptions } from "./erasure";
export { Conflict, InvalidPayload, JobFailed, LettersKept, NoOutcome, PositionLost, ResultDropped, Trimmed } from "./errors";
export { Unavailable, UnknownOutcome, WaitTimeout, WeirError } from "./errors";
export type { DeclareOptions, Depth, Group, GroupOptions, PolicyOptions, RedriveOptions } from "./group";
export { type Handler, Job, JobLost, type LostBecause, Reject, Retry, Snooze } from "./job";
export type { JobName, JobRequest } from "./job-name";
export type { JobState, StateName } from "./job-state";
export type { Node, Tls } from "./node";
export { v1 } from "./protos";
export type { FieldFilter, FollowOptions, RangeOptions, ReadOptions } from "./reading";
export type { Schema } from "./schema";
export type { ListedJob } from "./selected-jobs";
export type { Selection } from "./selection";
export type { Stream, TypedEntry, TypedJob, TypedReadOptions } from "./stream";
export type { StreamStatus, TokenOptions } from "./stream-calls";
export type { WaitOptions } from "./waits";
export type { WorkOptions } from "./worker";
