/** Faults that take data from a replica, within the damage budget: disks that are exchanged, rolled back, or rot. */
import { copyDisk } from '../cluster/copy-disk.ts';
import type { Machine } from '../cluster/machine.ts';
import { DATA_FOLDER } from '../cluster/virtual-node.ts';
import type { Fault, Scene } from './contract.ts';

const wipe: Fault = {
  name: 'wipe',
  restarts: true,
  strike: (scene) =>
    damaging(scene, async (victim) => {
      await exchangeDisk(scene, victim);
      return true;
    }),
};

/**
 * An old copy takes the place of a disk, and the leader may die before it can tell what the replica had acknowledged:
 * whoever has met a later boot must refuse it (rule D13). A new disk helps.
 */
const rollBack: Fault = {
  name: 'roll-back',
  restarts: true,
  strike: (scene) =>
    damaging(scene, async (victim) => {
      const { cluster, random } = scene;
      victim.process.kill();
      const putBack = copyDisk(victim.process);
      victim.start();
      await scene.linger();
      if (!(await scene.awaits(() => hasMetAll(scene, victim)))) return false;
      const leader = random.chance(0.5) ? cluster.leader : null;
      scene.say(`roll the disk of ${victim.name} back, kill ${leader?.name ?? 'no leader'}`);
      victim.wipe();
      putBack();
      leader?.process.kill();
      victim.start();
      await scene.linger();
      leader?.start();
      await scene.linger();
      await exchangeDisk(scene, victim);
      return true;
    }),
};

/** Whether all others have this boot of `victim` on their disks. */
function hasMetAll({ cluster }: Scene, { node }: Machine): boolean {
  if (node === null) return false;
  const { replica, boot } = node.inside.identity;
  return cluster.members.every(
    ({ node: other }) =>
      other === node ||
      other?.inside.identity.peers.some((peer) => peer.replica === replica && peer.boot === boot),
  );
}

/**
 * Bits flip in any file of a node that is down. Damage to the last record of a log cannot be told from a torn write (rule D5),
 * so the others have all of this log before.
 */
const rot: Fault = {
  name: 'bit-rot',
  restarts: true,
  strike: (scene) =>
    damaging(scene, async (victim) => {
      const raft = victim.node?.inside.replica.raft;
      if (raft === undefined) return false;
      victim.held = true;
      victim.process.kill();
      const isSpare = await scene.awaits(() =>
        scene.cluster.members.every((other) => {
          const theirs = other.node?.inside.replica.raft;
          if (other === victim) return true;
          return theirs !== undefined && theirs.commit > raft.lastIndex && theirs.term >= raft.term;
        }),
      );
      if (isSpare) flipBits(scene, victim, () => true);
      victim.held = false;
      victim.start();
      if (isSpare) await outlive(scene, victim);
      return isSpare;
    }),
};

/** Bits flip in the checkpoints and pages of a node that runs: it may read them, or send them to others. */
const liveRot: Fault = {
  name: 'live-rot',
  restarts: true,
  strike: (scene) =>
    damaging(scene, async (victim) => {
      if (!flipBits(scene, victim, (file) => !/^(log|identity)/.test(file))) return false;
      await outlive(scene, victim);
      return true;
    }),
};

function flipBits(scene: Scene, victim: Machine, may: (file: string) => boolean): boolean {
  const { random } = scene;
  const folder = victim.process.disk.folder(DATA_FOLDER);
  const files = folder.list().filter((file) => may(file) && folder.contentOf(file).length > 0);
  if (files.length === 0) return false;
  victim.damaged = true;
  for (let flips = random.between(1, 3); flips > 0; flips--) {
    const file = random.pick(files);
    const content = folder.contentOf(file);
    // Most of a segment or a page is empty.
    let at = random.below(content.length);
    for (let tries = 0; tries < 20 && content[at] === 0; tries++) at = random.below(content.length);
    const bit = 1 << random.below(8);
    scene.say(`flip a bit of byte ${at} of ${file} on ${victim.name}`);
    // What rots has reached the medium.
    const handle = folder.open(file, { create: false });
    handle.sync();
    handle.close();
    folder.damage(file, (bytes) => {
      bytes[at]! ^= bit;
    });
  }
  return true;
}

/** A damaged node runs on, heals or refuses, as it can. The budget is free again only when the damage is gone. */
async function outlive(scene: Scene, victim: Machine): Promise<void> {
  await scene.awaits(() => !victim.damaged);
  await scene.linger();
  if (victim.damaged) await exchangeDisk(scene, victim);
}

async function exchangeDisk(scene: Scene, victim: Machine): Promise<void> {
  scene.say(`wipe ${victim.name}`);
  victim.wipe();
  await scene.linger();
  victim.start();
}

async function damaging(
  scene: Scene,
  episode: (victim: Machine) => Promise<boolean>,
): Promise<boolean> {
  const victim = await scene.victim();
  return scene.spend(async () => {
    const isSpare = victim.wanted === 'learner' || scene.cluster.canSpareOne;
    return victim.wanted !== 'out' && isSpare && episode(victim);
  });
}

/** See the file's comment. */
export const DAMAGE_FAULTS: readonly Fault[] = [wipe, rollBack, rot, liveRot];
