/**
 * A node in virtual time with all its protocols and no socket, for fuzz targets that need a running
 * node.
 */
import { NodeGate } from '../../../../src/api/access/authentication.ts';
import { createApi } from '../../../../src/api/app.ts';
import { HRANA, provideProtocol, RQLITE } from '../../../../src/api/protocols.ts';
import { createEmbeddedClient } from '../../../../src/client/embedded.ts';
import { DEFAULT_LIMITS, type NodeLimits } from '../../../../src/config/limits.ts';
import type { HranaEndpoint } from '../../../../src/features/compat/hrana/endpoint.ts';
import * as hrana from '../../../../src/features/compat/hrana/routes.ts';
import * as rqlite from '../../../../src/features/compat/rqlite/server/routes.ts';
import { silentLogger } from '../../../../src/platform/logger.ts';
import { Bucket } from '../../../../src/tools/simulator/backups/bucket.ts';
import type { Random } from '../../../../src/tools/simulator/virtual/random.ts';
import { CREATE_TABLE } from '../../../support/generated-sql.ts';
import { ServedCluster } from '../../../support/virtual-clients.ts';

/** Maximum virtual milliseconds between event-loop ticks. Far below any timeout. */
const STEP_MS = 50;

/** A fully read response. */
export interface Answered {
  readonly status: number;
  readonly text: string;
}

export class ServedNode {
  readonly cluster: ServedCluster;
  readonly #api: ReturnType<typeof createApi>;
  readonly #failures: string[] = [];

  constructor(random: Random, limits: NodeLimits = DEFAULT_LIMITS, hasBackups: boolean = false) {
    provideProtocol(RQLITE, async () => rqlite);
    provideProtocol(HRANA, async () => hrana);
    this.cluster = new ServedCluster(random.u32(), {
      size: 1,
      started: [],
      openBackups: hasBackups ? (node) => new Bucket(this.cluster).openBackups(node) : undefined,
    });
    this.cluster.start(1);
    const { service, process } = this.cluster.elect();
    const { platform } = process;
    this.cluster.world.run(1000);
    this.cluster.execute(1, CREATE_TABLE);
    this.#api = createApi({
      service,
      limits,
      client: (guarded) => createEmbeddedClient(guarded, { platform }),
      stream: this.cluster.servers.get(1),
      about: { version: '0.0.0' },
      gate: new NodeGate({ service, platform, limits, secret: null }),
      logger: {
        ...silentLogger,
        error: (event, fields) => void this.#failures.push(`${event}: ${fields?.['stack']}`),
      },
      monotonicMs: () => platform.clock.monotonicMs(),
    });
  }

  get hrana(): HranaEndpoint {
    return this.#api.hrana;
  }

  /** Unlike `ask`, this does not advance time. */
  fetch(request: Request): Promise<Response> {
    return this.#api.fetch(request);
  }

  /** Sends a request to the API. `target` is the path and query. */
  async ask(
    method: string,
    target: string,
    body?: Uint8Array,
    type: string = 'application/json',
  ): Promise<Answered> {
    const init = {
      method,
      headers: { 'content-type': type },
      body: body?.slice() ?? null,
    };
    const response = await this.settle(
      this.#api.fetch(new Request(`http://localhost${target}`, init)),
    );
    const text = await this.settle(response.text());
    this.check(text);
    return { status: response.status, text };
  }

  /** Throws if the node has logged an internal failure, or if `said` reports one. */
  check(said: string): void {
    if (this.#failures.length > 0 || said.includes('internal error'))
      throw new Error(this.#failures[0] ?? said);
  }

  /** Advances time in growing steps until the promise settles. */
  async settle<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false;
    const settled = (): void => void (isSettled = true);
    promise.then(settled, settled);
    await this.until(() => isSettled);
    return promise;
  }

  /** Advances time until the condition holds. If it never does, the supervisor reports a hang. */
  async until(holds: () => boolean): Promise<void> {
    for (let waitedMs = 0; ;) {
      await new Promise(setImmediate);
      if (holds()) return;
      const stepMs = Math.min(1 + (waitedMs >> 3), STEP_MS);
      this.cluster.world.run(stepMs);
      waitedMs += stepMs;
    }
  }
}
