/**
 * Faults that destroy a replica's data, within the damage budget: disk wipes, rollbacks and bit
 * rot.
 */
import { copyDisk } from '../cluster/copy-disk.ts';
import type { Machine } from '../cluster/machine.ts';
import { DATA_FOLDER } from '../cluster/virtual-node.ts';
import type { Fault, FaultContext } from './contract.ts';

const wipe: Fault = {
  name: 'wipe',
  restarts: true,
  inject: (context) =>
    damageVictim(context, async (victim) => {
      await replaceDisk(context, victim);
      return true;
    }),
};

/**
 * Restores an old copy of a disk, and may kill the leader, which knows what the replica had
 * acknowledged. Every peer that has seen a later boot must reject the replica (rule D13). A wipe
 * then repairs it.
 */
const rollBack: Fault = {
  name: 'roll-back',
  restarts: true,
  inject: (context) =>
    damageVictim(context, async (victim) => {
      const { cluster, random } = context;
      victim.process.kill();
      const putBack = copyDisk(victim.process);
      victim.start();
      await context.waitRandom();
      if (!(await context.waitUntil(() => hasMetAll(context, victim)))) return false;
      const leader = random.chance(0.5) ? cluster.leader : null;
      context.log(`roll the disk of ${victim.name} back, kill ${leader?.name ?? 'no leader'}`);
      victim.wipe();
      putBack();
      leader?.process.kill();
      victim.start();
      await context.waitRandom();
      leader?.start();
      await context.waitRandom();
      await replaceDisk(context, victim);
      return true;
    }),
};

/** Whether all other members have stored the current boot of the machine. */
function hasMetAll({ cluster }: FaultContext, { node }: Machine): boolean {
  if (node === null) return false;
  const { replica, boot } = node.inside.identity;
  return cluster.members.every(
    ({ node: other }) =>
      other === node ||
      other?.inside.identity.peers.some((peer) => peer.replica === replica && peer.boot === boot),
  );
}

/**
 * Flips bits in any file of a stopped node. Corruption of the last log record looks like a torn
 * write (rule D5), so the fault first waits until the others have committed beyond this log.
 */
const bitRot: Fault = {
  name: 'bit-rot',
  restarts: true,
  inject: (context) =>
    damageVictim(context, async (victim) => {
      const raft = victim.node?.inside.replica.raft;
      if (raft === undefined) return false;
      victim.staysDown = true;
      victim.process.kill();
      const isSpare = await context.waitUntil(() =>
        context.cluster.members.every((other) => {
          const theirs = other.node?.inside.replica.raft;
          if (other === victim) return true;
          return theirs !== undefined && theirs.commit > raft.lastIndex && theirs.term >= raft.term;
        }),
      );
      if (isSpare) flipBits(context, victim, () => true);
      victim.staysDown = false;
      victim.start();
      if (isSpare) await awaitRepair(context, victim);
      return isSpare;
    }),
};

/**
 * Flips bits in the checkpoints and pages of a running node, which may read them or send them to
 * peers.
 */
const liveRot: Fault = {
  name: 'live-rot',
  restarts: true,
  inject: (context) =>
    damageVictim(context, async (victim) => {
      if (!flipBits(context, victim, (file) => !/^(log|identity)/.test(file))) return false;
      await awaitRepair(context, victim);
      return true;
    }),
};

function flipBits(context: FaultContext, victim: Machine, may: (file: string) => boolean): boolean {
  const { random } = context;
  const folder = victim.process.disk.folder(DATA_FOLDER);
  const files = folder.list().filter((file) => may(file) && folder.contentOf(file).length > 0);
  if (files.length === 0) return false;
  victim.damaged = true;
  for (let flips = random.between(1, 3); flips > 0; flips--) {
    const file = random.pick(files);
    const content = folder.contentOf(file);
    // Prefers nonzero bytes, because most of a segment or page is empty.
    let at = random.below(content.length);
    for (let tries = 0; tries < 20 && content[at] === 0; tries++) at = random.below(content.length);
    const bit = 1 << random.below(8);
    context.log(`flip a bit of byte ${at} of ${file} on ${victim.name}`);
    // Only synced data can be corrupted.
    const handle = folder.open(file, { create: false });
    handle.sync();
    handle.close();
    folder.damage(file, (bytes) => {
      bytes[at]! ^= bit;
    });
  }
  return true;
}

/**
 * Gives a corrupt node time to heal itself, and otherwise wipes it. The budget is released only
 * when the corruption is gone.
 */
async function awaitRepair(context: FaultContext, victim: Machine): Promise<void> {
  await context.waitUntil(() => !victim.damaged);
  await context.waitRandom();
  if (victim.damaged) await replaceDisk(context, victim);
}

async function replaceDisk(context: FaultContext, victim: Machine): Promise<void> {
  context.log(`wipe ${victim.name}`);
  victim.wipe();
  await context.waitRandom();
  victim.start();
}

async function damageVictim(
  context: FaultContext,
  episode: (victim: Machine) => Promise<boolean>,
): Promise<boolean> {
  const victim = await context.pickVictim();
  return context.withDamageBudget(async () => {
    const isSpare = victim.wanted === 'learner' || context.cluster.canSpareOne;
    return victim.wanted !== 'out' && isSpare && episode(victim);
  });
}

export const DAMAGE_FAULTS: readonly Fault[] = [wipe, rollBack, bitRot, liveRot];
