/** One probe during one outage: its process, the time limit of its steps, and the check of its writes. */
import type { Client } from '../../../client/contract.ts';
import type { ClientRuntime } from '../../../client/remote/runtime.ts';
import type { ObserverService } from '../../../observer/contract.ts';
import type { Dialer, Link } from '../../../platform/links.ts';
import { connect } from '../../../runtime/connect.ts';
import { type Cluster, loggerOf } from '../cluster/cluster.ts';
import { openVirtualObserver } from '../cluster/observer.ts';
import { clientRuntime } from '../cluster/virtual-clients.ts';
import { demand, Violation } from '../contract.ts';
import { LivenessFailure } from '../result.ts';
import type { VirtualProcess } from '../virtual/process.ts';
import type { Random } from '../virtual/random.ts';
import { MAX_WAIT_MS, type Probe, type ProbeContext, type Step } from './contract.ts';

export const CREATE_ROWS = 'CREATE TABLE rows (probe, n)';
const PAUSE_MS = [100, 500] as const;
const READY_MS = 10_000;

export class RunningProbe {
  readonly process: VirtualProcess;
  longestWaitMs = 0;
  readonly #probe: Probe;
  readonly #cluster: Cluster;
  readonly #context: ProbeContext;
  readonly #random: Random;
  /** Connections of earlier generations are silent. */
  #generation = 0;
  readonly #releases: (() => void)[] = [];
  #written = 0;
  #isStopped = false;
  #repeating: Promise<void> | null = null;

  constructor(probe: Probe, given: Pick<ProbeContext, 'cluster' | 'urls' | 'peers' | 'tick'>) {
    const { world } = given.cluster.run;
    const { name } = probe;
    this.#probe = probe;
    this.#cluster = given.cluster;
    this.process = world.createProcess(`${name} ${world.processes.length}`);
    this.#random = world.random.split(this.process.name);
    const dialer: Dialer = { dial: (url, events) => this.#dial(url, events) };
    const runtime: ClientRuntime = { ...clientRuntime(this.process), dial: dialer.dial };
    this.#context = {
      ...given,
      name,
      process: this.process,
      dialer,
      connect: (options) => connect(given.urls, { runtime, ...options }),
      observe: () => this.#observe(runtime),
      onStop: (release) => void this.#releases.push(release),
      write: (insert) => insert('INSERT INTO rows VALUES (?, ?)', [name, ++this.#written]),
      readOwnWrites: async (read) => {
        const count = await read('SELECT count(*) FROM rows WHERE probe = ?', [name]);
        demand(count === this.#written, () => `it read ${count} of its ${this.#written} rows`);
      },
    };
  }

  #dial(...[url, events]: Parameters<Dialer['dial']>): Link {
    const generation = this.#generation;
    const passes = (): boolean => generation === this.#generation;
    const link = this.process.dialer.dial(url, {
      opened: () => passes() && events.opened(),
      message: (bytes) => passes() && events.message(bytes),
      drained: () => passes() && events.drained?.(),
      closed: (reason) => passes() && events.closed(reason),
    });
    return {
      get bufferedBytes() {
        return link.bufferedBytes;
      },
      send: (bytes) => passes() && link.send(bytes),
      close: (reason) => passes() && link.close(reason),
    };
  }

  forgetConnections(): void {
    this.#generation++;
  }

  /** An observer chooses among its URLs at random, so it gets only the target's if that is ready, and learns the others. */
  #observe(runtime: ClientRuntime): Promise<ObserverService> {
    const { urls } = this.#context;
    const areReady = this.#cluster.machines.every(({ node }) => node?.service.readiness().ok);
    const observer = openVirtualObserver(this.process, {
      urls: areReady ? urls.slice(0, 1) : urls,
      engine: this.#cluster.engines[0]!,
      runtime,
      logger: loggerOf(this.process.name, this.#cluster.run.log),
    });
    return new Promise((resolve, reject) =>
      observer.ready(READY_MS, (error) => (error ? reject(error) : resolve(observer))),
    );
  }

  /** Resolves after the first step. `outage` is for failure messages. */
  async start(outage: string): Promise<void> {
    const step = await this.#time(async () => this.#probe.open(this.#context), outage);
    await this.#time(step, outage);
    this.#repeating = this.#repeat(step, outage).catch((error) => this.#cluster.run.fail(error));
  }

  async #repeat(step: Step, outage: string): Promise<void> {
    while (!this.#isStopped) {
      if (!this.#probe.subscribes) await this.#cluster.run.sleep(this.#random.between(...PAUSE_MS));
      await this.#time(step, outage);
    }
  }

  async #time<T>(step: () => Promise<T>, outage: string): Promise<T> {
    const { run } = this.#cluster;
    const startedAt = run.world.nowMs;
    try {
      const result = await run.within(MAX_WAIT_MS, step(), () => 'no response');
      this.longestWaitMs = Math.max(this.longestWaitMs, run.world.nowMs - startedAt);
      run.count('availability steps');
      return result;
    } catch (error) {
      const what = `${this.#probe.name} during ${outage}: ${error}${this.#cluster.describe()}`;
      throw error instanceof Violation ? new Violation(what) : new LivenessFailure(what);
    }
  }

  /** Waits for the current step, and checks that every write was applied once and in order. */
  async stop(admin: Client): Promise<void> {
    const { name } = this.#probe;
    this.#isStopped = true;
    await this.#repeating;
    const sql = 'SELECT n FROM rows WHERE probe = ? ORDER BY rowid';
    const rows = await admin.queryColumn<number>(sql, [name]);
    demand(
      rows.length === this.#written && rows.every((n, at) => n === at + 1),
      () => `${name} wrote the rows 1 to ${this.#written}, but the table has ${rows.join(', ')}`,
    );
    this.#cluster.run.count('availability writes checked', rows.length);
    for (const release of this.#releases) release();
    this.process.kill();
  }
}
