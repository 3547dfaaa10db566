/** Incidents 14 to 20: checkpoints, snapshots and restarts. */
import { readdirSync } from 'node:fs';
import { expect, onTestFinished, test, vi } from 'vitest';
import { snapshotBeginFrame } from '../../../src/node/peers/frames.ts';
import type { FaultPlan } from '../../../src/storage/faulty-folder.ts';
import { Lane } from '../../../src/transport/contract.ts';
import { ByteReader } from '../../../src/wire/bytes.ts';
import { founded } from '../../support/cluster-setup.ts';
import { freePorts, ProcessCluster, patientClient } from '../../support/process-cluster.ts';
import type { VirtualCluster, VirtualMember } from '../../support/virtual-cluster.ts';
import {
  atEveryOperation,
  checkpoint,
  EIO,
  insert,
  leaveBehind,
  metric,
  ON_DEMAND,
  roles,
  rowsAt,
  tampering,
} from './nodes.ts';

vi.setConfig({ testTimeout: 180_000 });

/** A cluster that gets one row per entry, so that an index determines the number of rows. */
class Counted {
  readonly cluster: VirtualCluster;
  /** The log index of each acknowledged row. */
  readonly #indexes: number[] = [];

  constructor(size: number) {
    this.cluster = founded('counted', { size, ...ON_DEMAND });
    // Checkpoint now, so that every later start has the table.
    this.cluster.converge();
    for (const member of this.cluster.members) checkpoint(this.cluster, member);
  }

  /** Applied twice, it would add two rows. */
  add(): void {
    const { id } = this.cluster.elect();
    this.#indexes.push(this.cluster.execute(id, 'INSERT INTO t (v) VALUES (random())').index);
  }

  /**
   * Restarts a member on a healthy disk. Before and after catching up, it must have exactly the
   * rows of the index that it reports.
   */
  expectSoundStart({ id, process }: VirtualMember): void {
    process.disk.plan = null;
    process.restart();
    this.#expectRows(id);
    this.cluster.elect();
    this.cluster.converge();
    expect(this.#expectRows(id)).toBe(this.#indexes.length);
  }

  #expectRows(id: number): number {
    const answer = this.cluster.query(id, 'SELECT count(*) FROM t', 'stale');
    if (answer instanceof Error) throw answer;
    const rows = this.#indexes.filter((index) => index <= answer.index).length;
    expect(answer.rows).toEqual([[rows]]);
    return rows;
  }
}

/** A single node takes a checkpoint that replaces an older one and frees log, on a disk that follows `plan`. */
function whileCheckpointing(plan: FaultPlan, end: (member: VirtualMember) => void): void {
  const counted = new Counted(1);
  const member = counted.cluster.member(1);
  counted.add();
  checkpoint(counted.cluster, member);
  counted.add();
  member.process.disk.plan = plan;
  checkpoint(counted.cluster, member);
  counted.cluster.world.run(1000);
  end(member);
  counted.expectSoundStart(member);
}

/** A follower comes back and is sent a snapshot, on a disk that follows `plan` once the node is open. */
function whileInstalling(plan: FaultPlan, end: (member: VirtualMember) => void): void {
  const counted = new Counted(3);
  const { cluster } = counted;
  const [, late] = roles(cluster);
  leaveBehind(cluster, late, () => counted.add());
  counted.add();
  late.process.restart();
  cluster.opened(late.id).process.disk.plan = plan;
  cluster.world.run(1000);
  end(late);
  counted.expectSoundStart(late);
}

const STEPS = [
  ['takes a checkpoint and frees log', whileCheckpointing],
  ['installs a snapshot', whileInstalling],
] as const;

test.each(STEPS)(
  '14 a node is killed at each operation while it %s → it has exactly the rows of the index that it reports (rqlite #2747)',
  (_, during) => {
    const met = atEveryOperation((isDue) => {
      during(
        (operation) => (operation.kind !== 'read' && isDue(operation) ? { type: 'crash' } : null),
        ({ process }) => process.kill(),
      );
    });
    expect(met).toEqual(
      expect.arrayContaining([
        'rename checkpoint-N.manifest.tmp',
        'remove checkpoint-N.data',
        'write log-N.seg',
      ]),
    );
  },
);

test('15 the newest checkpoint is damaged → the node starts from the previous checkpoint and the log (hiqlite #250)', () => {
  const cluster = founded('15', { size: 1, ...ON_DEMAND });
  const member = cluster.member(1);
  const folder = member.process.disk.folder('data');
  insert(cluster, 10, 3000);
  checkpoint(cluster, member);
  insert(cluster, 10, 3000);
  const older = checkpoint(cluster, member);
  const known = folder.list();
  insert(cluster, 10, 3000);
  expect(checkpoint(cluster, member)).toBeGreaterThan(older!);
  member.process.kill();
  const newest = folder.list().find((name) => name.endsWith('.data') && !known.includes(name))!;
  folder.damage(newest, (content) => {
    content[content.length >> 1]! ^= 0xff;
  });
  member.process.restart();
  expect(metric(cluster.opened(1), 'checkpoint_index')).toBe(older);
  expect(rowsAt(cluster, cluster.elect().id)).toBe(30);
});

test('16 one operation fails after the switch to a snapshot → the node halts or finishes, and applies nothing twice (rqlite #2759)', () => {
  const ends = new Set<string>();
  atEveryOperation((isDue) => {
    let state: 'receiving' | 'switched' | 'failed' = 'receiving';
    whileInstalling(
      (operation) => {
        if (state === 'switched' && isDue(operation)) {
          state = 'failed';
          return EIO;
        }
        const isSwitch = operation.kind === 'rename' && operation.file.endsWith('.tmp');
        if (state === 'receiving' && isSwitch && operation.file.startsWith('checkpoint')) {
          state = 'switched';
        }
        return null;
      },
      ({ service, process }) => {
        if (state === 'failed') ends.add(service.live().ok ? 'goes on' : 'halts');
        process.kill();
      },
    );
  });
  expect([...ends].sort()).toEqual(['goes on', 'halts']);
});

test.each([0, 16])(
  '17 a snapshot arrives with %i bytes of its manifest → it is rejected, and the node retains its data',
  (length) => {
    let cut = 0;
    let isFaulty = true;
    const [beginning] = snapshotBeginFrame(0, 0, new Uint8Array());
    const transport = tampering(({ lane }, parts) => {
      const input = new ByteReader(parts[0]!);
      if (!isFaulty || lane !== Lane.snapshot || input.u8() !== beginning) return parts;
      cut++;
      return [snapshotBeginFrame(input.uint(), input.uint(), input.blob().slice(0, length))];
    });
    const cluster = founded('17', { ...ON_DEMAND, transport });
    const [, late] = roles(cluster);
    insert(cluster, 2);
    cluster.converge();
    checkpoint(cluster, late);
    leaveBehind(cluster, late, () => insert(cluster, 1));
    late.process.restart();
    cluster.world.run(5000);
    expect(cut).toBeGreaterThan(0);
    const { members } = cluster.elect().service.status();
    expect(members.find(({ id }) => id === late.id)!.note).toMatch(/cannot install the snapshot/);
    expect(late.service.live().ok).toBe(true);
    expect(late.service.readiness().ok).toBe(false);
    expect(rowsAt(cluster, late.id)).toBe(2);
    isFaulty = false;
    cluster.converge(100_000);
    expect(rowsAt(cluster, late.id)).toBe(5);
  },
);

test('18 nodes restart with a tail that they do not know to be committed → none is ready before it has applied that tail', () => {
  const cluster = founded('18', { world: { path: { latencyMs: [5, 20] } } });
  insert(cluster, 5);
  for (const { process } of cluster.members) process.crash({ survives: () => false });
  const tails = cluster.members.map(({ id, process }) => {
    process.restart();
    const member = cluster.opened(id);
    return metric(member, 'raft_last_index') - metric(member, 'raft_commit_index');
  });
  expect(tails.filter((tail) => tail > 0).length).toBeGreaterThan(1);
  const waiting = new Set(cluster.members);
  const ready = (): VirtualMember | undefined =>
    [...waiting].find(({ service }) => service.readiness().ok);
  while (waiting.size > 0) {
    cluster.until(() => ready() !== undefined, 10_000, 'not ready');
    const member = ready()!;
    expect(rowsAt(cluster, member.id)).toBe(5);
    waiting.delete(member);
  }
});

test.each(STEPS)(
  '19 the power fails at each sync while a node %s, and every other unsynced write is lost → applied index and data stay together (etcd #13766)',
  (_, during) => {
    let unsynced = 0;
    for (const parity of [0, 1]) {
      atEveryOperation((isDue) => {
        let asked = 0;
        during(
          (operation) =>
            operation.kind.startsWith('sync') && isDue(operation) ? { type: 'crash' } : null,
          ({ process }) => process.crash({ survives: () => asked++ % 2 === parity }),
        );
        unsynced += asked;
      });
    }
    expect(unsynced).toBeGreaterThan(5);
  },
);

test('20 a killed process leaves its lock file, and two more open the data directory → the first takes it over, the second is rejected (hiqlite)', async () => {
  const cluster = await ProcessCluster.create(1);
  onTestFinished(() => cluster.dispose());
  const node = cluster.nodes[0]!;
  await node.start();
  await node.stop('SIGKILL');
  expect(readdirSync(node.dataDir).join()).toMatch(/lock/i);
  await node.start();

  const [port] = await freePorts(1);
  const args = ['--data-dir', node.dataDir, '--listen', `127.0.0.1:${port}`];
  const second = cluster.guest(1, `http://127.0.0.1:${port}`, node.dataDir, args);
  second.launch();
  expect(await second.ended, second.output).toBe(2);
  expect(second.output).toContain(`in use by another node (process ${node.pid})`);
  expect(second.output).toContain('dataDir');
  expect(second.output).not.toMatch(/^ready|\n\s+at /m);
  const client = patientClient(node.url);
  await client.execute('CREATE TABLE t (n)');
  await client.close();
});
