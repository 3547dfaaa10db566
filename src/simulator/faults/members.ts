/** Membership churn: nodes join as voters or learners, are promoted, removed and taken in again; leadership moves. */
import type { Cluster } from '../cluster/cluster.ts';
import type { Machine } from '../cluster/machine.ts';
import { ask, makeWhole } from '../cluster/operator.ts';
import type { Fault, Scene } from './contract.ts';
import { blackout, comeBack, cutAll } from './processes.ts';

const MAX_VOTERS = 5;
const MAX_MACHINES = 6;

/** One change, or two that are asked for at once. */
export const churn: Fault = {
  name: 'churn',
  restarts: true,
  strike: (scene) =>
    scene.spend(async () => {
      const { cluster, random } = scene;
      const places = [
        ...cluster.machines,
        ...(cluster.machines.length < MAX_MACHINES ? [null] : []),
      ];
      const chosen = random.shuffle(places).slice(0, random.pick([1, 1, 2]));
      const staying = cluster.voters.filter((voter) => !chosen.includes(voter));
      if (staying.length === 0) return false;
      for (const machine of chosen) change(scene, machine);
      await makeWhole(cluster, random);
      // Who was removed may go on running, and ask for votes.
      for (const machine of chosen) {
        if (machine?.wanted !== 'out') continue;
        machine.held = true;
        if (random.chance(0.7)) machine.wipe();
      }
      if (cluster.swarm.faults.includes(blackout.name) && random.chance(0.5)) {
        cutAll(scene);
        await comeBack(scene, cluster.machines);
      }
      return true;
    }),
};

/** `machine` is null for a new one. */
function change(scene: Scene, machine: Machine | null): void {
  const { cluster, random } = scene;
  const hasRoom = cluster.voters.length < MAX_VOTERS;
  const role = hasRoom && random.chance(0.7) ? 'voter' : 'learner';
  const changed = machine ?? cluster.add(role);
  if (machine?.wanted === 'voter') machine.wanted = 'out';
  else if (machine?.wanted === 'learner') machine.wanted = role === 'voter' ? role : 'out';
  else if (machine !== null) takeIn(machine, role);
  scene.say(`change the membership of ${changed.name} to ${changed.wanted}`);
}

/** With the data that it had when it was removed, if it has any. */
function takeIn(machine: Machine, role: 'voter' | 'learner'): void {
  machine.wanted = role;
  machine.held = false;
  machine.process.kill();
  machine.start();
}

/** Takes the founders in again that churn has removed: clients know no others. */
export function recallFounders({ founders }: Cluster): void {
  for (const founder of founders) if (founder.wanted === 'out') takeIn(founder, 'learner');
}

const transfer: Fault = {
  name: 'transfer',
  async strike(scene) {
    const { cluster, random } = scene;
    const to = random.chance(0.8) ? random.pick(cluster.machines).id : undefined;
    const { leader } = cluster;
    ask(cluster, random, { op: 'transfer', to }, 2 * cluster.swarm.electionMs);
    return cluster.run.until(() => cluster.leader !== leader, cluster.swarm.electionMs);
  },
};

/** See the file's comment. */
export const MEMBER_FAULTS: readonly Fault[] = [churn, transfer];
