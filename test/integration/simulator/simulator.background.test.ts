/** The simulator is deterministic, makes progress and classifies failures. */
import { describe, expect, test } from 'vitest';
import type { Release } from '../../../src/tools/simulator/cluster/machine.ts';
import {
  Violation,
  type Workload,
  type WorkloadContext,
} from '../../../src/tools/simulator/contract.ts';
import { FAULTS } from '../../../src/tools/simulator/faults/registry.ts';
import { heldAt } from '../../../src/tools/simulator/faults/upgrade.ts';
import { type SimulateOptions, simulate } from '../../../src/tools/simulator/simulate.ts';
import { register } from '../../../src/tools/simulator/workloads/register.ts';
import { FEATURE_LEVELS, LEVEL_FLOOR } from '../../../src/wire/feature-level.ts';
import { ciOrCampaign, seeds } from '../../support/campaign.ts';
import { engineUnderTest } from '../../support/engine.ts';

const LONG = { timeout: 900_000 };
const engine = engineUnderTest();

/** Writes a row from time to time; then does `last`. */
function trickle(last: (context: WorkloadContext) => Promise<void> = async () => {}): Workload {
  return {
    name: 'trickle',
    create(context) {
      const db = context.connect();
      async function write(): Promise<void> {
        while (context.running) {
          await db.execute('INSERT INTO t VALUES (1)').catch(() => {});
          await context.sleep(100);
        }
        await last(context);
      }
      const setup = async () => void (await db.execute('CREATE TABLE t (a)'));
      return { setup, actors: [write], check: async () => {} };
    },
  };
}

/** Three nodes for a short time. */
function small(options: Partial<SimulateOptions> = {}): SimulateOptions {
  const swarm = {
    voters: 3,
    learners: 0,
    electionMs: 300,
    faultsMs: 1000,
    upgrade: false,
    backups: false,
  };
  const calm = { engine, kind: 'node', faults: [], workloads: [trickle()] } as const;
  return { ...calm, ...options, swarm: { ...swarm, ...options.swarm } };
}

test.each(FAULTS)('the cluster survives the fault $name', LONG, async (fault) => {
  const checkpoint = { bytes: 1000, ms: 300 };
  const swarm = { faultsMs: 3000, restMs: 300, driftPpm: 200, checkpoint };
  let struck = 0;
  for (let seed = 1; seed <= 5 && struck === 0; seed++) {
    const { failure, counts } = await simulate(seed, small({ faults: [fault], swarm }));
    expect(failure).toBeNull();
    struck += counts[`fault ${fault.name}`] ?? 0;
  }
  expect(struck).toBeGreaterThan(0);
});

test('encrypted disks survive disk faults and key changes', LONG, async () => {
  const names = ['eio', 'enospc', 'short-io', 'power-cut', 'roll-back', 'bit-rot', 'live-rot'];
  const faults = FAULTS.filter(({ name }) => names.includes(name));
  expect(faults).toHaveLength(names.length);
  const checkpoint = { bytes: 1000, ms: 300 };
  const swarm = {
    encryption: true,
    faults: names,
    faultsMs: 10_000,
    strands: 3,
    restMs: 300,
    segmentBytes: 4096,
    checkpoint,
  };
  // In some runs, a restart interrupts every change.
  let finished = 0;
  for (const seed of seeds(3)) {
    const { failure, counts } = await simulate(seed, small({ faults, swarm }));
    expect(failure, `seed ${seed}`).toBeNull();
    expect(counts['starts with encryption']).toBeGreaterThan(5);
    finished += counts['key changes finished'] ?? 0;
    if (ciOrCampaign(finished > 0, false)) break;
  }
  expect(finished).toBeGreaterThan(0);
});

test(
  'a seed is deterministic with logging, an upgrade, backups, a token and an observer, and another seed differs',
  LONG,
  async () => {
    const swarm = {
      upgrade: true,
      backups: true,
      faultsMs: ciOrCampaign(1000, 3000),
      access: 'token',
      observer: true,
    } as const;
    const options = { ...small({ swarm }), faults: undefined, workloads: undefined };
    const lines: string[] = [];
    const first = await simulate(1, options);
    expect(first).toMatchObject({ failure: null, counts: { 'backups verified': 2 } });
    expect(first.counts['observer states compared']).toBeGreaterThan(0);
    expect(await simulate(1, { ...options, log: (line) => lines.push(line) })).toEqual(first);
    expect(lines.join('\n')).toMatch(/FAULT upgrade n3/);
    const [one, other] = [await simulate(1, small()), await simulate(3, small())];
    expect(other.traceHash).not.toBe(one.traceHash);
  },
);

test('an outage of the backup store under crashes leaves no gap', LONG, async () => {
  const faults = FAULTS.filter(({ name }) => ['kill', 'crash', 'power-cut'].includes(name));
  const swarm = { backups: true, slowLinks: false, checkpoint: { bytes: 1000, ms: 300 } };
  let spooled = 0;
  for (let seed = 1; spooled === 0 && seed <= 5; seed++) {
    const { failure, counts } = await simulate(seed, small({ faults, swarm }));
    expect(failure).toBeNull();
    spooled = counts['backups spooled to disk'] ?? 0;
  }
  expect(spooled).toBe(1);
});

test('an upgrade runs load before the level rises', LONG, async () => {
  const from = LEVEL_FLOOR;
  const levels: unknown[] = [];
  const noting = (level: number): Workload => ({
    name: `level-${level}`,
    level,
    create: (context) => ({
      async setup() {
        levels.push((await context.connect().cluster.status()).features?.level);
      },
      actors: [],
      check: async () => {},
    }),
  });
  const workloads = [noting(from), noting(from + 1)];
  const swarm = {
    upgrade: true,
    upgradeFrom: from,
    workloads: workloads.map(({ name }) => name),
  };
  expect((await simulate(1, small({ workloads, swarm }))).failure).toBeNull();
  expect(levels).toEqual([from, FEATURE_LEVELS[1]]);
});

test("clients authenticate with the run's token", LONG, async () => {
  let refusal: unknown;
  const revoking = trickle(async (context) => {
    const db = context.connect();
    await db.tokens.revoke('workloads').catch(() => {});
    refusal = await db.query('SELECT 1').catch((error) => error);
  });
  await simulate(1, small({ workloads: [revoking], swarm: { access: 'token' } }));
  expect(refusal).toMatchObject({ code: 'UNAUTHENTICATED' });
});

test('read leases are linearizable with clock drift of 5%, and not with 30%', LONG, async () => {
  const faults = FAULTS.filter(({ name }) => ['clock-drift', 'pause'].includes(name));
  const run = (seed: number, driftPpm: number) => {
    const swarm = { readLeaseMs: 600, leaseless: 0, driftPpm, faultsMs: 5000, restMs: 300 };
    return simulate(seed, small({ faults, workloads: [register], swarm }));
  };
  for (let seed = 1; ; seed++) {
    const within = await run(seed, 50_000);
    expect(within.failure).toBeNull();
    expect(within.counts['cluster holders of read leases']).toBeGreaterThan(0);
    const { failure } = await run(seed, 300_000);
    if (failure === null && seed < 20) continue;
    expect(failure).toEqual({ kind: 'safety', message: expect.stringMatching(/leased read/) });
    return;
  }
});

describe('failure classification', () => {
  const failureOf = async (options: Partial<SimulateOptions>) =>
    (await simulate(1, small(options))).failure;

  test.each([
    ['safety', /lost/, () => Promise.reject(new Violation('lost'))],
    ['crash', /TypeError: odd/, () => Promise.reject(new TypeError('odd'))],
    ['liveness', /actor 0 of trickle hang/, () => new Promise<void>(() => {})],
  ] as const)('a workload failure is classified as %s', LONG, async (kind, words, last) => {
    const failure = await failureOf({ workloads: [trickle(last)] });
    expect(failure).toEqual({ kind, message: expect.stringMatching(words) });
  });

  /** Starts node 2 on a release that has `flaw`. */
  function flawed(flaw: (node: ReturnType<Release>) => void): Partial<SimulateOptions> {
    const earlierRelease: Release = (runtime, given) => {
      const node = heldAt(LEVEL_FLOOR)(runtime, given);
      if (given.node === 2) runtime.platform.timers.after(1, () => flaw(node));
      return node;
    };
    return { earlierRelease, swarm: { upgrade: true, roughFounding: false } };
  }

  test('a node that stops without an injected cause is a crash', LONG, async () => {
    const failure = await failureOf(flawed(({ inside }) => inside.replica.fail(new Error('why'))));
    expect(failure).toEqual({
      kind: 'crash',
      message: expect.stringMatching(/node 2 stops.*why/s),
    });
  });

  test('a diverged replica is a safety violation', LONG, async () => {
    const failure = await failureOf(
      flawed(({ inside }) =>
        Object.assign(inside.replica.stateMachine.main, { databaseHash: () => 'odd' }),
      ),
    );
    expect(failure).toEqual({ kind: 'safety', message: expect.stringMatching(/"hash":"odd"/) });
  });
});
