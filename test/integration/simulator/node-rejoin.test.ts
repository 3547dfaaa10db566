/** A member rejoins with one snapshot under steady writes, if its link is faster than they are (rule S14). */
import { describe, expect, test } from 'vitest';
import type { Node } from '../../../src/node/node.ts';
import { DATA_FOLDER } from '../../../src/tools/simulator/cluster/virtual-node.ts';
import { founded, others } from '../../support/cluster-setup.ts';

const MIB = 1024 * 1024;
const BACKLOG_BYTES = MIB;
const LINK_BYTES_PER_MS = 400;
const DATA_BYTES = 4_000_000;

/** A follower that needs a snapshot of 4 MB has just started. The transfer takes ten seconds. */
function rejoining(seed: number) {
  const warnings: string[] = [];
  const disk = { freeBytes: 1000 * MIB };
  const cluster = founded(seed, {
    checkpoint: { bytes: MIB / 4, ms: 60_000, backlogBytes: BACKLOG_BYTES },
    opened(_, service) {
      const { storage, logger } = (service.inside as Node).options;
      storage.folder!.freeBytes = () => disk.freeBytes;
      logger.warn = (event, fields) => warnings.push(`${event}: ${fields?.['reason']}`);
    },
  });
  const leader = cluster.leader()!;
  const late = cluster.member(others(cluster, leader.id)[0]!);
  late.process.kill();
  cluster.world.run(3000);
  for (let id = 0; id < 40; id++) {
    cluster.execute(leader.id, 'INSERT INTO t VALUES (?, randomblob(?))', [id, DATA_BYTES / 40]);
  }
  const folder = leader.process.disk.folder(DATA_FOLDER);
  const metric = (name: string) =>
    late.service.metrics().find((one) => one.name.endsWith(name))!.value;
  const scene = {
    cluster,
    leader,
    late,
    folder,
    warnings,
    disk,
    mostLogBytes: 0,
    archived: () => folder.list().filter((name) => name.startsWith('entries-')),
    snapshots: () => Math.round(metric('snapshot_received_bytes_total') / DATA_BYTES),
    hasInstalled: () => late.service.status().index > 40,
    lag: () => leader.service.status().index - late.service.status().index,
    /** Logs entries at a share of the link's rate, which do not make the database grow. */
    writeUntil(share: number, isDone: () => boolean) {
      const filler = 'x'.repeat(share * LINK_BYTES_PER_MS * 200);
      const end = cluster.world.nowMs + 200_000;
      while (!isDone()) {
        expect(cluster.world.nowMs, 'the condition holds in time').toBeLessThan(end);
        const next = cluster.world.nowMs + 200;
        cluster.execute(leader.id, 'INSERT OR REPLACE INTO t VALUES (-1, length(?))', [filler]);
        cluster.world.run(Math.max(0, next - cluster.world.nowMs));
        const { log } = (leader.service.inside as Node).options.storage;
        scene.mostLogBytes = Math.max(scene.mostLogBytes, log.bytes);
      }
    },
  };
  const compactedAt = cluster.world.nowMs + 12_000;
  scene.writeUntil(0.7, () => cluster.world.nowMs > compactedAt);
  scene.mostLogBytes = 0;
  cluster.world.network.setPath(leader.process.name, late.process.name, {
    bytesPerMs: LINK_BYTES_PER_MS,
  });
  late.process.restart();
  cluster.until(() => late.life === late.process.starts, 5000, 'no restart');
  return scene;
}

describe('a follower that needs a snapshot', () => {
  test('receives only one, and the log in memory stays small', () => {
    const scene = rejoining(1);
    scene.writeUntil(0.7, () => scene.archived().length > 0);
    scene.writeUntil(0.7, () => scene.lag() < 5);
    expect(scene.snapshots()).toBe(1);
    expect(scene.mostLogBytes).toBeLessThan(2 * BACKLOG_BYTES);
    scene.cluster.converge();
    scene.cluster.world.run(2000);
    expect(scene.archived()).toEqual([]);
    expect(scene.warnings).toEqual([]);
  });

  test('needs no second one after a restart while it catches up', () => {
    const scene = rejoining(2);
    scene.writeUntil(0.7, scene.hasInstalled);
    expect(scene.archived()).not.toEqual([]);
    scene.late.process.kill();
    const restartAt = scene.cluster.world.nowMs + 5000;
    scene.writeUntil(0.7, () => scene.cluster.world.nowMs > restartAt);
    scene.late.process.restart();
    scene.writeUntil(0.5, () => scene.lag() < 5);
    expect(scene.snapshots()).toBe(0);
    scene.cluster.converge();
  });

  test('needs no second one if the installation is slow', () => {
    const scene = rejoining(3);
    const { snapshots } = (scene.late.service.inside as Node).options.storage;
    const receive = snapshots.receive.bind(snapshots);
    snapshots.receive = (manifest) => {
      const receiver = receive(manifest)!;
      const finish = receiver.finish.bind(receiver);
      receiver.finish = (...args) => scene.cluster.world.after(90_000, () => finish(...args));
      return receiver;
    };
    scene.writeUntil(0.1, () => scene.lag() < 5);
    expect(scene.snapshots()).toBe(1);
  });

  test('receives another if the retained log is damaged', () => {
    const scene = rejoining(4);
    scene.writeUntil(0.7, () => scene.archived().length > 1);
    const file = scene.folder.open(scene.archived()[1]!, { create: false });
    file.write(new Uint8Array(4), 1000);
    file.close();
    scene.writeUntil(0.3, () => scene.lag() < 5);
    expect(scene.snapshots()).toBe(2);
    scene.cluster.converge();
  });

  test('drops appends while too many wait to be applied', () => {
    const scene = rejoining(5);
    const { replica } = scene.late.service.inside as Node;
    scene.writeUntil(0.9, scene.hasInstalled);
    replica.awaitCheckpoint();
    scene.cluster.world.run(20_000);
    const { raft, stateMachine } = replica;
    const waiting = raft.entries(stateMachine.applied.index + 1, raft.lastIndex, Infinity);
    const bytes = waiting.reduce((sum, entry) => sum + entry.bytes.length, 0);
    expect(bytes).toBeGreaterThan(BACKLOG_BYTES);
    expect(raft.lastIndex).toBeLessThan(scene.leader.service.status().index);
  });
});

describe('the leader removes the retained log', () => {
  test('with a warning, if the link is slower than the writes', () => {
    const scene = rejoining(6);
    scene.writeUntil(3, () => scene.warnings.length > 0);
    expect(scene.warnings).toEqual([
      expect.stringMatching(/need a snapshot: its backlog is larger/),
    ]);
    expect(scene.archived()).toEqual([]);
    scene.writeUntil(0.1, () => scene.lag() < 5);
  });

  test('with a warning, before its disk counts as full', () => {
    const scene = rejoining(7);
    scene.writeUntil(0.7, () => scene.archived().length > 0);
    scene.disk.freeBytes = 100 * MIB;
    scene.writeUntil(0.7, () => scene.archived().length === 0);
    expect(scene.warnings).toEqual([
      expect.stringMatching(/need a snapshot: the disk has no space/),
    ]);
  });

  test('a minute after the follower has gone', () => {
    const scene = rejoining(8);
    scene.writeUntil(0.7, scene.hasInstalled);
    scene.late.process.kill();
    scene.cluster.world.run(50_000);
    expect(scene.archived()).not.toEqual([]);
    scene.cluster.world.run(15_000);
    expect(scene.archived()).toEqual([]);
  });

  test.each(['loses its leadership', 'restarts'])('when it %s', (event) => {
    const scene = rejoining(9);
    scene.writeUntil(0.7, () => scene.archived().length > 0);
    if (event === 'restarts') {
      scene.leader.process.kill();
      scene.leader.process.restart();
    } else scene.cluster.world.network.isolate(scene.leader.process.name);
    scene.cluster.world.run(6000);
    expect(scene.archived()).toEqual([]);
  });
});
