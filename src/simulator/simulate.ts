/** One run of the simulator: from a seed to a verdict. */
import type { Engine } from '../../wasm/engine.ts';
import { connect } from '../client/remote/connect.ts';
import { createVirtualWorld } from '../runtime/virtual/world.ts';
import { clientRuntime, serveClients } from './cluster/virtual-clients.ts';
import { openVirtualNode, urlOf } from './cluster/virtual-node.ts';
import { Violation, type Workload, type WorkloadContext } from './contract.ts';
import { WORKLOADS } from './workloads/list.ts';

/** What a run needs of its runtime, and how it is narrowed. */
export interface SimulateOptions {
  readonly engine: Engine;
  /** Those to draw from; default all. */
  readonly workloads?: readonly Workload[] | undefined;
}

/** What became of a run. */
export interface RunResult {
  readonly seed: number;
  readonly traceHash: string;
  readonly counts: { readonly [what: string]: number };
  readonly failure: {
    readonly kind: 'crash' | 'safety' | 'liveness';
    readonly message: string;
  } | null;
}

/** Runs a seed. */
export async function simulate(seed: number, options: SimulateOptions): Promise<RunResult> {
  const world = createVirtualWorld(seed);
  const nodes = [1, 2, 3];
  for (const node of nodes) {
    world.createProcess(`n${node}`, (runtime) => {
      const sync = { mode: 'durable' } as const;
      const given = { node, configured: nodes, engine: options.engine, sync, options: {} };
      serveClients(runtime, openVirtualNode(runtime, { ...given, segmentBytes: 65_536 }));
    });
  }
  const workload = world.random.pick(options.workloads ?? WORKLOADS);
  const counts: { [what: string]: number } = {};
  let stamp = 0;
  const context: WorkloadContext = {
    random: world.random.split(workload.name),
    conditions: { clockJumps: false, driftPpm: 0, restarts: false, firstLevel: 2 },
    nodes,
    get running() {
      return world.nowMs < 15_000;
    },
    nowMs: () => world.nowMs,
    stamp: () => ++stamp,
    sleep: (ms) => new Promise((resolve) => world.after(ms, resolve)),
    connect({ nodes: known = nodes, ...rest } = {}) {
      const runtime = clientRuntime(world.createProcess(`c${world.processes.length}`));
      return connect(known.map(urlOf), { ...rest, runtime });
    },
    count(what, by = 1) {
      counts[`${workload.name} ${what}`] = (counts[`${workload.name} ${what}`] ?? 0) + by;
    },
  };
  async function all(): Promise<void> {
    const run = workload.create(context);
    await context.sleep(3000);
    await run.setup();
    await Promise.all(run.actors.map((actor) => actor()));
    await run.check();
  }
  let failure: RunResult['failure'] | undefined;
  all().then(
    () => {
      failure = null;
    },
    (error: Error) => {
      failure = {
        kind: error instanceof Violation ? 'safety' : 'crash',
        message: `${error.stack}`,
      };
    },
  );
  while (failure === undefined && world.nowMs < 120_000) {
    await new Promise((resolve) => setTimeout(resolve));
    world.run(5);
  }
  if (failure === undefined) failure = { kind: 'liveness', message: 'a call hangs' };
  return { seed, traceHash: world.traceHash(), counts, failure };
}
