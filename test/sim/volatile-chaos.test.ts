/**
 * Volatile caches under crashes, pauses, cuts, lost frames and changes of members, from seeds. Safety: swaps and reads of one key are
 * linearizable, but that each epoch begins empty. Liveness: when the faults end every node serves, votes and has the same entries.
 *
 *     VOLATILE_SEEDS=500 npx vitest run test/sim/volatile-chaos.test.ts
 */
import { expect, test } from 'vitest';
import { RESERVED_VERSIONS } from '../../src/modules/volatile/operations.ts';
import { founded } from '../kit/founded.ts';
import { urlOf, type VirtualCluster } from '../kit/virtual-cluster.ts';
import {
  change,
  changeRequest,
  gauges,
  getRequest,
  type Row,
  rowOf,
  valuesAt,
} from '../kit/volatile.ts';

const SEEDS = Number(process.env['VOLATILE_SEEDS'] ?? 8);
const FAULTS = 25;
const CALL_EVERY_MS = 25;
const KEYS = Array.from({ length: 30 }, (_, i) => `${i}`);

/** A call that was answered: a swap saw the value before its own, and has the version of its own. */
interface Call {
  readonly from: number;
  readonly to: number;
  readonly wrote: string | null;
  readonly saw: string | null;
  readonly version: number;
}

class Run {
  readonly cluster: VirtualCluster;
  readonly calls: Call[] = [];
  /** Values of which it was said that they were not applied. */
  readonly refused = new Set<string | null>();
  #count = 0;

  constructor(seed: number) {
    const path = seed % 3 === 0 ? { lossy: true, loss: 0.01, duplicate: 0.02, reorder: 0.05 } : {};
    this.cluster = founded(seed, {
      size: seed % 2 ? 3 : 5,
      world: { path: { ...path, latencyMs: [0.1, seed % 4 ? 2 : 30] }, driftPpm: 500 },
      limits: { snapshotChunkBytes: 16_384 },
    });
    this.cluster.write(1, { op: 'settings', patch: { cacheBytes: 2 ** 20 } });
  }

  #below(count: number): number {
    return this.cluster.world.random.below(count);
  }

  /** Lets clients call for a while. */
  work(): void {
    for (let left = this.#below(160); left > 0; left--) {
      this.#call();
      this.cluster.world.run(CALL_EVERY_MS);
    }
  }

  #call(): void {
    const { alive, world } = this.cluster;
    if (alive.length === 0) return;
    const { service } = alive[this.#below(alive.length)]!;
    const from = world.nowMs;
    const note = (wrote: string | null, [saw, version]: Row): void =>
      void this.calls.push({ from, to: world.nowMs, wrote, saw, version });
    const set = ++this.#count;
    if (set % 3 === 0) {
      service.query(getRequest(['x'], { timeoutMs: 3000 }), (_, result) => {
        if (result) note(null, result.rows[0] as unknown as Row);
      });
    } else if (set % 3 === 1) {
      service.write(changeRequest({ key: 'x', set }, 3000), (outcome) => {
        if (outcome.ok) note(`${set}`, rowOf(outcome));
        else if (outcome.error.outcome === 'not-applied') this.refused.add(`${set}`);
      });
    } else {
      // Ballast, so that the log is cut and newcomers need snapshots.
      const ttlMs = set % 2 ? 2000 : undefined;
      service.write(
        changeRequest({ key: KEYS[this.#below(30)], set: `${set}`.padEnd(30_000), ttlMs }, 3000),
        () => {},
      );
    }
  }

  fault(): void {
    const { members, world, alive } = this.cluster;
    const { id, process } = members[this.#below(members.length)]!;
    const some = members.filter(() => this.#below(2) === 0).map((one) => one.process);
    const faults: (() => void)[] = [
      () => process.restart(),
      () => this.cluster.leader()?.process.restart(),
      () => process.crash(),
      () => process.alive && process.pause(),
      () => some.map((one) => one.restart()),
      () => world.network.partition(some.map(({ name }) => name)),
      () => some.map(({ name }) => world.network.cut(process.name, name)),
      () => some.map(({ name }) => world.network.reset(process.name, name)),
      () => process.clock.jumpWall(3_600_000),
      () => id > 3 && alive[0]?.service.admin({ op: 'removeMember', id }, 2000, () => {}),
      () => alive[0]?.service.admin({ op: 'transfer' }, 2000, () => {}),
    ];
    (faults[this.#below(faults.length + 6)] ?? (() => this.mend()))();
  }

  mend(): void {
    const { members, world } = this.cluster;
    world.network.healAll();
    for (const { id, process } of members) {
      if (!process.alive) process.restart();
      else if (process.paused) process.resume();
      if (id <= 3) continue;
      this.cluster
        .leader()
        ?.service.admin({ op: 'addMember', id, url: urlOf(id), voter: true }, 4000, () => {});
    }
  }
}

function epochOf({ version }: Call): number {
  return Math.ceil(version / RESERVED_VERSIONS);
}

/** Versions say in which order calls took effect: it has to agree with real time, and with what each one saw. */
function violations({ calls, refused }: Run, lastEpoch: number): string[] {
  const found: string[] = [];
  const swaps = calls.filter(({ wrote }) => wrote !== null);
  for (const call of calls) {
    const { wrote, saw, version } = call;
    const fail = (what: string): number => found.push(`${what}: ${JSON.stringify(call)}`);
    const before = calls.filter(({ to }) => to < call.from);
    if (refused.has(saw)) fail('saw what was refused');
    if (version === 0) {
      const reached = Math.max(0, ...before.map(epochOf));
      const later = calls.filter((one) => one.from > call.to && one.version > 0);
      if (Math.min(lastEpoch, ...later.map(epochOf)) <= reached) fail('lost within an epoch');
      continue;
    }
    if (before.some((one) => one.version > version - Number(wrote !== null))) fail('stale');
    const others = swaps.filter((one) => one !== call && epochOf(one) === epochOf(call));
    const seen = saw === null ? 0 : others.find((one) => one.wrote === saw)?.version;
    if (seen !== undefined && seen > version) fail('from the future');
    if (others.some((one) => one.version > (seen ?? version) && one.version <= version))
      fail('missed a write');
    if (wrote !== null && (saw === wrote || others.some((one) => one.saw === saw))) fail('twice');
  }
  return found;
}

test.each(Array.from({ length: SEEDS }, (_, i) => i + 1))(
  'seed %i',
  { timeout: 60_000 },
  (seed) => {
    const run = new Run(seed);
    const { cluster } = run;
    for (let i = 0; i < FAULTS; i++) {
      run.work();
      run.fault();
    }
    cluster.world.network.setAllPaths({ loss: 0 });
    for (let i = 0; i < 4; i++) {
      run.mend();
      cluster.world.run(5000);
    }
    const ids = cluster.members.map(({ id }) => id);
    for (const id of ids) change(cluster, id, { key: 'x', set: 'end' });
    cluster.world.run(3000);
    expect(gauges(cluster, 'is_voter')).toEqual(ids.map(() => 1));
    expect(new Set(ids.map((id) => valuesAt(cluster, id, KEYS).join())).size).toBe(1);
    expect(new Set(gauges(cluster, 'bytes')).size).toBe(1);
    expect(run.calls.length).toBeGreaterThan(50);
    expect(violations(run, gauges(cluster, 'epoch')[0]!)).toEqual([]);
  },
);
