// `JobWatches`: asks the nodes to report the ends of jobs, by one open `WaitForJobs` for each node.

import { BATCH_COUNT_MAX } from "./batcher";
import type { Job__Output } from "./generated/weir/v1/Job";
import type { JobWait } from "./generated/weir/v1/JobWait";
import type { WaitForJobsRequest } from "./generated/weir/v1/WaitForJobsRequest";
import type { WaitForJobsResponse__Output } from "./generated/weir/v1/WaitForJobsResponse";
import type { Nodes } from "./nodes";
import { type OpenCall, OpenCalls } from "./open-calls";
import type { Names } from "./worker";

/** Undefined after any failure, which reading the job will explain. */
type Report = Job__Output | undefined;
type Call = OpenCall<WaitForJobsRequest, WaitForJobsResponse__Output, Report>;

export class JobWatches {
  readonly #calls: OpenCalls<WaitForJobsRequest, WaitForJobsResponse__Output, Report>;
  /** The changes of this turn of the event loop, which share their requests. */
  readonly #unsent = new Map<Call, { waits: JobWait[]; withdrawn: number[] }>();

  constructor(private readonly nodes: Nodes) {
    this.#calls = new OpenCalls(nodes, {
      open: ({ calls }, metadata) => calls.waitForJobs(metadata),
      answersIn: ({ results, leaders }) => {
        nodes.noteLeaders(leaders);
        return results.map((it) => [it.number, it.job ?? undefined]);
      },
    });
  }

  close(): void {
    this.#calls.close();
  }

  /** Calls `report` once the job has ended, has another version than `seenVersion`, or can get no outcome. Returns a function that withdraws the watch. */
  watch(names: Names, wait: Pick<JobWait, "id" | "seenVersion">, report: (job: Report) => void): () => void {
    const call = this.#calls.at(this.nodes.nodeFor(names.stream));
    const number = call.expect({ onAnswer: report, onEnd: () => report(undefined) });
    this.#unsentOf(call).waits.push({ ...names, id: wait.id, seenVersion: wait.seenVersion, number });
    return () => {
      this.#unsentOf(call).withdrawn.push(number);
      call.forget(number);
    };
  }

  #unsentOf(call: Call): { waits: JobWait[]; withdrawn: number[] } {
    if (this.#unsent.size === 0) setImmediate(this.#sendAll);
    const unsent = this.#unsent.get(call) ?? { waits: [], withdrawn: [] };
    this.#unsent.set(call, unsent);
    return unsent;
  }

  readonly #sendAll = (): void => {
    for (const [call, { waits, withdrawn }] of this.#unsent) {
      while (waits.length > 0) call.send({ waits: waits.splice(0, BATCH_COUNT_MAX) });
      while (withdrawn.length > 0) call.send({ withdrawn: withdrawn.splice(0, BATCH_COUNT_MAX) });
    }
    this.#unsent.clear();
  };
}
