// Sends settlements in batches, by `Settle`: any node takes that call, and it may be repeated.

import { setImmediate as nextTurn } from "node:timers/promises";
import { WeirError } from "./errors";
import type { Settlement } from "./generated/weir/v1/Settlement";
import type { SettleResponse__Output } from "./generated/weir/v1/SettleResponse";
import type { SettleResult__Output } from "./generated/weir/v1/SettleResult";
import type { Nodes } from "./nodes";

const SETTLEMENTS_MAX = 1000;

export interface Names {
  stream: string;
  group: string;
}

export type Warn = (message: string, cause?: unknown) => void;

interface Batch {
  settlements: Settlement[];
  response: Promise<SettleResponse__Output>;
}

export class Settler {
  /** Whether a call that has used up the client's timeout is made again. */
  waitsOutOutages = true;
  #open?: Batch;

  constructor(private readonly nodes: Nodes, private readonly names: Names, private readonly warn: Warn) {}

  /** The settlements of one turn of the event loop share a call. */
  async settle(settlement: Settlement): Promise<SettleResult__Output | undefined> {
    if (!this.#open || this.#open.settlements.length === SETTLEMENTS_MAX) {
      const settlements: Settlement[] = [];
      this.#open = { settlements, response: this.#send(settlements) };
    }
    const at = this.#open.settlements.push(settlement) - 1;
    return (await this.#open.response).results[at];
  }

  async #send(settlements: Settlement[]): Promise<SettleResponse__Output> {
    await nextTurn();
    this.#open = undefined;
    for (;;) {
      try {
        return await this.nodes.call((node, ...rest) => node.groups.settle({ ...this.names, settlements }, ...rest), true);
      } catch (error) {
        if (!(this.waitsOutOutages && error instanceof WeirError && error.isTemporary)) throw error;
        this.warn(`cannot settle, trying again: ${error.message}`);
      }
    }
  }
}
