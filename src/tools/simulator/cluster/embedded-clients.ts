/** Clients that run in a node's process. They freeze and die with it. */
import { createClient } from '../../../client/client.ts';
import type { Client } from '../../../client/contract.ts';
import type { Driver, WriteOutcome } from '../../../client/driver.ts';
import { createEmbeddedDriver } from '../../../client/embedded-driver.ts';
import { Node } from '../../../node/node.ts';
import { QuorliteError } from '../../../util/error.ts';
import { MAIN } from '../../../wire/databases.ts';
import type { Run } from '../run.ts';
import type { Machine } from './machine.ts';
import { explained } from './virtual-clients.ts';
import type { VirtualNode } from './virtual-node.ts';

export interface EmbeddedOptions {
  readonly database: string;
  readonly timeoutMs?: number | undefined;
}

export class EmbeddedClients {
  readonly #calls = new Set<Calls>();

  constructor(run: Run) {
    run.always(() => {
      for (const calls of this.#calls) {
        if (calls.isAlive) continue;
        this.#calls.delete(calls);
        calls.failAll();
      }
    });
  }

  /**
   * Returns a function that gives the client of the machine's current process. That is undefined while the node is down,
   * and on an earlier release, whose application would have that release's client.
   */
  at(machine: Machine, options: EmbeddedOptions): () => Client | undefined {
    let current: { node: VirtualNode; client: Client } | undefined;
    return () => {
      const { node } = machine;
      if (node === null || !(node.inside instanceof Node)) return undefined;
      if (current?.node !== node) current = { node, client: this.#open(machine, node, options) };
      return current.client;
    };
  }

  #open(machine: Machine, node: VirtualNode, { database, timeoutMs }: EmbeddedOptions): Client {
    const { process: host } = machine;
    const calls = new Calls(machine, node);
    this.#calls.add(calls);
    const driver = createEmbeddedDriver(explained(node.service, host), host.platform, true);
    const client = createClient(boundToProcess(driver, calls), { integers: 'auto', timeoutMs });
    return database === MAIN ? client : client.database(database);
  }
}

/**
 * The calls of one client. A real application would die with its node. A workload has to record the outcome, so its calls
 * fail instead, without reaching the node again.
 */
class Calls {
  readonly #machine: Machine;
  readonly #node: VirtualNode;
  readonly #pending = new Set<(error: QuorliteError) => void>();
  /** Calls that wait until the process resumes. Later ones must not overtake them. */
  #postponed = 0;

  constructor(machine: Machine, node: VirtualNode) {
    this.#machine = machine;
    this.#node = node;
  }

  get isAlive(): boolean {
    return this.#machine.node === this.#node;
  }

  /** `start` passes its response to `respond`, which drops it if the process has died meanwhile. */
  run(
    start: (respond: (deliver: () => void) => void) => void,
    fail: (error: QuorliteError) => void,
  ): void {
    if (!this.isAlive) {
      fail(new QuorliteError('SHUTTING_DOWN', 'the process is dead', { outcome: 'not-applied' }));
      return;
    }
    this.#pending.add(fail);
    const respond = (deliver: () => void): void => {
      if (this.isAlive && this.#pending.delete(fail)) deliver();
    };
    const { process: host } = this.#machine;
    if (host.paused || this.#postponed > 0) {
      this.#postponed++;
      host.platform.timers.soon(() => {
        this.#postponed--;
        start(respond);
      });
      return;
    }
    try {
      start(respond);
    } catch (error) {
      // A process that dies at a disk operation leaves its code by an exception.
      if (this.isAlive) throw error;
    }
  }

  promise<T>(start: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) =>
      this.run((respond) => {
        start().then(
          (value) => respond(() => resolve(value)),
          (error) => respond(() => reject(error)),
        );
      }, reject),
    );
  }

  failAll(): void {
    for (const fail of this.#pending)
      fail(new QuorliteError('TIMEOUT', 'the process has died', { outcome: 'unknown' }));
    this.#pending.clear();
  }
}

/** Covers the methods that workloads use. */
function boundToProcess(driver: Driver, calls: Calls): Driver {
  return {
    ...driver,
    write(operation, limits, done, code) {
      const failed = (error: QuorliteError): WriteOutcome => ({ ok: false, index: 0, error });
      calls.run(
        (respond) =>
          driver.write(operation, limits, (outcome) => respond(() => done(outcome)), code),
        (error) => done(failed(error)),
      );
    },
    query(query, limits, done) {
      calls.run(
        (respond) => driver.query(query, limits, (...given) => respond(() => done(...given))),
        (error) => done(error, null),
      );
    },
    async stream(query, limits) {
      const stream = await calls.promise(() => driver.stream(query, limits));
      return {
        columns: stream.columns,
        next: () => calls.promise(() => stream.next()),
        close: () => void calls.promise(async () => stream.close()).catch(() => {}),
      };
    },
    findDatabase: (limits) => calls.promise(() => driver.findDatabase!(limits)),
    status: (limits) => calls.promise(() => driver.status(limits)),
    settings: (limits) => calls.promise(() => driver.settings(limits)),
    backup: (request, limits) => calls.promise(() => driver.backup(request, limits)),
    pause: (ms, signal) =>
      calls
        .promise(() => driver.pause(ms, signal))
        .catch((error) => {
          if (calls.isAlive) throw error;
        }),
  };
}
