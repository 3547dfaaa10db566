/** The parts that manage the members of a cluster, and what they must agree on. */

import { indexChecks } from '../../state-machine/steps/engine-change/state.ts';
import { QuorliteError } from '../../util/error.ts';
import type { IndexRepair } from '../engine-change/index-repair.ts';
import type { Node } from '../node.ts';
import type { NodePart } from '../part.ts';

export function adminRequests(node: Node): NodePart {
  return {
    leaderKnown: (leader) => node.admin.leaderKnown(leader),
    stop: (error) => node.admin.stop(error),
  };
}

export function invitations(node: Node): NodePart {
  return {
    tick: () => node.invitations.expire(),
    peerHello: (hello) => node.invitations.answered(hello),
    stop: (error) => node.invitations.stop(error),
  };
}

export function joining(node: Node): NodePart {
  return {
    maintain: () => node.joining.step(),
    peerUp() {
      if (node.pristine) node.joining.step();
    },
  };
}

export function hibernation(node: Node): NodePart {
  const { sleepers } = node;
  return {
    maintain() {
      const hasChanged = sleepers.update();
      if (hasChanged) node.updatePeers();
    },
    peerUp({ hello }) {
      const wasHibernating = sleepers.up(hello);
      if (wasHibernating) node.updatePeers();
    },
    peerDown({ hello }, _reason, clean) {
      if (!clean) return;
      const isHibernating = sleepers.down(hello);
      if (isHibernating) node.updatePeers();
    },
  };
}

/** Gives up waiting for recovery if no quorum of intact replicas exists. */
export function lostMajority(node: Node): NodePart {
  return {
    maintain() {
      if (!node.recovering || !node.lostMajority.isLost()) return;
      node.options.logger.warn(
        'a majority of voters lost unsynced log entries: continuing with the remaining log',
        { index: node.replica.raft.lastIndex },
      );
      const delayTicks = node.lostMajority.headStart() * node.timeouts.requestTicks;
      node.recovered(delayTicks);
      node.campaignAlone();
    },
    peerHello: (hello) => node.lostMajority.met(hello),
  };
}

export function membership(node: Node): NodePart {
  /** A node without an address or peers has no membership work until a change is requested. */
  function step(): void {
    const mayHavePeers = node.peering !== null || node.options.url !== '';
    if (mayHavePeers || node.openedMembership !== null) node.membership.step();
  }
  return {
    maintain(isLeader) {
      if (isLeader) step();
    },
    membershipChanged: step,
    roleChanged({ role }) {
      if (role === 'leader') return;
      node.openedMembership?.stop(new QuorliteError('LEADER_CHANGED', 'the leader changed'));
    },
    stop: (error) => node.openedMembership?.stop(error),
  };
}

export function progress(node: Node): NodePart {
  return {
    maintain(isLeader) {
      if (!isLeader) return;
      const { raft } = node.replica;
      if (raft.ready) node.catchUp.heard(raft.commitBound, raft.term);
      node.storedIdentity.recordProgress();
    },
    // Record exactly what the peer acknowledged, which it must still have when it returns.
    peerDown: () => node.storedIdentity.recordProgress(),
  };
}

export function featureLevels(node: Node): NodePart {
  return {
    roleChanged: () => node.featureLevels.raiseToFloor(),
    // Raft may have refused the entry.
    tick: () => node.featureLevels.raiseToFloor(),
    maintain(isLeader) {
      if (isLeader) node.featureLevels.step();
    },
  };
}

export function cpuLimit(node: Node): NodePart {
  return {
    maintain(isLeader) {
      if (isLeader) node.cpuLimit.step();
    },
    // A deployment may have changed this node's limit, and its first write must not run under the previous one.
    roleChanged({ role }) {
      if (role !== 'leader' || !node.options.cpuMs) return;
      const { raft, applyWaiters } = node.replica;
      applyWaiters.wait(raft.lastIndex, () => {
        if (raft.role === 'leader') node.cpuLimit.step();
      });
    },
  };
}

export function leaderPriority(node: Node): NodePart {
  return {
    maintain(isLeader) {
      if (isLeader) node.peering?.priority.step();
    },
    peerDown: ({ hello }) => node.peering?.priority.lost(hello.replica),
    roleChanged: () => node.peering?.priority.reset(),
  };
}

export function engineSwitch(node: Node): NodePart {
  let repair: IndexRepair | undefined;
  function repairIndexes(): void {
    if (node.replica.stateMachine.main.modules?.recordsIfAny(indexChecks)?.isEmpty !== false)
      return;
    const code = node.options.engineChangeCode();
    if (code !== null) (repair ??= new code.IndexRepair(node)).step();
  }
  return {
    maintain(isLeader) {
      if (node.pristine) return;
      node.engines.step();
      if (isLeader) repairIndexes();
      else repair = undefined;
    },
    roleChanged({ role }) {
      if (role === 'leader') node.engines.lead();
    },
    status: () => ({ engines: { ...node.engines.status(), ...repair?.status() } }),
  };
}
