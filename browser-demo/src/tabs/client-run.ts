/** A client of the cluster for a tab that found every number taken, and how often it asks how the cluster is. */
import type { Client } from '../../../src/client/contract.ts';
import type { ClusterStatus } from '../../../src/node/contract.ts';
import { connect } from '../../../src/runtime/browser/connect.ts';
import { asQuorliteError } from '../../../src/wire/error.ts';
import { nodeUrl, numbersOf } from './protocol.ts';
import { NOTHING_SEEN, type Seen, type TabRun } from './tab-run.ts';

const ASK_MS = 500;
const PATIENCE_MS = 3000;

/** Connects to the nodes of a cluster. */
export function runClientHere(size: number): TabRun {
  return new ClientRun(size);
}

class ClientRun implements TabRun {
  readonly client: Client;
  #seen: Seen = { ...NOTHING_SEEN, role: 'client', waiting: 'connecting to the nodes' };
  #over = false;

  constructor(size: number) {
    this.client = connect(numbersOf(size).map((id) => nodeUrl(id, size)));
    void this.#ask();
  }

  look(): Seen {
    return this.#seen;
  }

  async stop(): Promise<void> {
    this.#over = true;
    await this.client.close();
  }

  async #ask(): Promise<void> {
    while (!this.#over) {
      await this.client.status({ timeoutMs: PATIENCE_MS }).then(
        (status) => this.#answered(status),
        (error) => {
          const { message } = asQuorliteError(error);
          this.#seen = { ...this.#seen, servedBy: null, leader: null, waiting: message };
        },
      );
      await new Promise((resolve) => setTimeout(resolve, ASK_MS));
    }
  }

  #answered({ clusterId, leader, term, index, node, members, waiting }: ClusterStatus): void {
    this.#seen = {
      ...NOTHING_SEEN,
      phase: 'running',
      role: 'client',
      term,
      leader,
      clusterId,
      waiting,
      servedBy: node,
      applied: index,
      members: members.map(({ id, role, voter, reachable }) => ({ id, role, voter, reachable })),
    };
  }
}
