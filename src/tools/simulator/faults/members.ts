/** Membership faults: joins, promotions, removals, rejoins and leadership transfers. */
import type { Cluster } from '../cluster/cluster.ts';
import type { Machine } from '../cluster/machine.ts';
import { reconcileMembers, sendAdminRequest } from '../cluster/operator.ts';
import type { Fault, FaultContext } from './contract.ts';
import { blackout, cutAll, restartAfterDelay } from './processes.ts';

const MAX_VOTERS = 5;
const MAX_MACHINES = 6;

/** Requests one membership change, or two concurrently. */
export const churn: Fault = {
  name: 'churn',
  restarts: true,
  inject: (context) =>
    context.withDamageBudget(async () => {
      const { cluster, random } = context;
      const candidates = [
        ...cluster.machines,
        ...(cluster.machines.length < MAX_MACHINES ? [null] : []),
      ];
      const chosen = random.shuffle(candidates).slice(0, random.pick([1, 1, 2]));
      const staying = cluster.voters.filter((voter) => !chosen.includes(voter));
      if (staying.length === 0) return false;
      for (const machine of chosen) change(context, machine);
      await reconcileMembers(cluster, random);
      // A removed node may keep running and request votes.
      for (const machine of chosen) {
        if (machine?.wanted !== 'out') continue;
        machine.staysDown = true;
        if (random.chance(0.7)) machine.wipe();
      }
      if (cluster.swarm.faults.includes(blackout.name) && random.chance(0.5)) {
        cutAll(context);
        await restartAfterDelay(context, cluster.machines);
      }
      return true;
    }),
};

/** `machine` is null to add a new one. */
function change(context: FaultContext, machine: Machine | null): void {
  const { cluster, random } = context;
  const canAddVoter = cluster.voters.length < MAX_VOTERS;
  const role = canAddVoter && random.chance(0.7) ? 'voter' : 'learner';
  const changed = machine ?? cluster.add(role);
  if (machine?.wanted === 'voter') machine.wanted = 'out';
  else if (machine?.wanted === 'learner') machine.wanted = role === 'voter' ? role : 'out';
  else if (machine !== null) rejoin(machine, role);
  context.log(`change the membership of ${changed.name} to ${changed.wanted}`);
}

/** Rejoins with the data that it had at its removal, if any. */
function rejoin(machine: Machine, role: 'voter' | 'learner'): void {
  machine.wanted = role;
  machine.staysDown = false;
  machine.process.kill();
  machine.start();
}

/** Re-adds the initial machines that churn removed, because clients know no others. */
export function rejoinInitialMachines(cluster: Cluster): void {
  for (const machine of cluster.initialMachines) {
    if (machine.wanted === 'out') rejoin(machine, 'learner');
  }
}

const transfer: Fault = {
  name: 'transfer',
  async inject(context) {
    const { cluster, random } = context;
    const to = random.chance(0.8) ? random.pick(cluster.machines).id : undefined;
    const { leader } = cluster;
    sendAdminRequest(cluster, random, { op: 'transfer', to }, 2 * cluster.swarm.electionMs);
    return cluster.run.until(() => cluster.leader !== leader, cluster.swarm.electionMs);
  },
};

export const MEMBER_FAULTS: readonly Fault[] = [churn, transfer];
