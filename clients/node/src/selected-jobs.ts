// The calls that list, cancel and redrive the jobs of a selection.

import { Entry } from "./entry";
import { LettersKept } from "./errors";
import type { CancelJobsResponse__Output } from "./generated/weir/v1/CancelJobsResponse";
import type { ListedJob__Output } from "./generated/weir/v1/ListedJob";
import type { ListJobsResponse__Output } from "./generated/weir/v1/ListJobsResponse";
import type { RedriveResponse__Output } from "./generated/weir/v1/RedriveResponse";
import type { Selection as SelectionMessage } from "./generated/weir/v1/Selection";
import { JobState } from "./job-state";
import type { Nodes } from "./nodes";
import { pages } from "./pages";
import type { Names } from "./worker";

const PAGE_JOBS = 1000;

/** A job's entry, with the state that it had when it was listed. A scheduled job has an empty id; its state has its name. */
export class ListedJob<T = unknown> extends Entry {
  readonly state: JobState;
  readonly #dataOf: (entry: Entry) => T;

  constructor(message: ListedJob__Output, dataOf: (entry: Entry) => T) {
    super(message.entry);
    if (!message.entry?.id) Object.assign(this, { id: "" });
    this.state = new JobState(message.job as NonNullable<typeof message.job>);
    this.#dataOf = dataOf;
  }

  /** In a typed stream, the payload. Only reading it throws `InvalidPayload`, so a list can show the jobs that died of that. */
  get data(): T {
    return this.#dataOf(this);
  }

  override toJSON(): ReturnType<Entry["toJSON"]> & { state: JobState } {
    return { ...super.toJSON(), state: this.state };
  }
}

export async function* listJobs<T>(nodes: Nodes, names: Names, selection: SelectionMessage, dataOf: (entry: Entry) => T): AsyncGenerator<ListedJob<T>> {
  const request = { ...names, selection, pageSize: PAGE_JOBS };
  const page = (pageToken: Buffer) =>
    nodes.call<ListJobsResponse__Output>((node, ...rest) => node.groups.listJobs({ ...request, pageToken }, ...rest), true, names.stream);
  for await (const { jobs } of pages(page)) for (const it of jobs) yield new ListedJob(it, dataOf);
}

export async function cancelJobs(nodes: Nodes, request: Names & { selection: SelectionMessage; reason: string; dryRun: boolean }): Promise<number> {
  const step = (pageToken: Buffer) =>
    nodes.call<CancelJobsResponse__Output>((node, ...rest) => node.groups.cancelJobs({ ...request, pageToken }, ...rest), true, request.stream);
  let count = 0;
  for await (const { cancelled } of pages(step)) count += Number(cancelled);
  return count;
}

export async function redrive(
  nodes: Nodes,
  { selection, ...options }: Names & { selection: SelectionMessage; addMissing: boolean; afresh: boolean },
): Promise<{ redriven: number; kept: number }> {
  const all = !Object.values(selection).some(Boolean);
  const request = { ...options, ...(all ? { all } : { selection }) };
  const step = (pageToken: Buffer) =>
    nodes.call<RedriveResponse__Output>((node, ...rest) => node.groups.redrive({ ...request, pageToken }, ...rest), false);
  const total = { redriven: 0, kept: 0 };
  for await (const { redriven, kept } of pages(step)) {
    total.redriven += Number(redriven);
    total.kept += Number(kept);
  }
  if (total.kept > 0) throw new LettersKept(total.redriven, total.kept, options.addMissing);
  return total;
}
