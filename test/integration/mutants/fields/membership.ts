/** Mistakes in who takes part, and in how that changes. */
import { CORES, type Mutant, nodes } from '../mutant.ts';

/** `npm test` hunts the first. */
export const MEMBERSHIP: readonly Mutant[] = [
  {
    name: 'an old copy of a disk is let in',
    file: 'src/node/peers/admission.ts',
    find: 'if (!livedThrough(hello, known)) {',
    put: 'if (hello.boot < known.boot) {',
    runs: nodes({ workloads: ['ids'], faults: ['roll-back'] }),
  },
  {
    name: 'two changes are under way at once',
    file: 'src/raft/membership-entries.ts',
    find: 'core.membershipPending = entry.index;',
    put: '',
    runs: CORES,
  },
  {
    name: 'a new leader changes it before its own first entry',
    file: 'src/raft/roles.ts',
    find: 'core.membershipPending = core.log.last + 1;',
    put: 'core.membershipPending = core.log.commit;',
    runs: CORES,
  },
  {
    name: 'the new half of a joint one commits alone',
    file: 'src/raft/quorum.ts',
    find: 'Math.min(incoming, majorityValue(halves.outgoing, reached))',
    put: 'incoming',
    runs: CORES,
  },
  {
    name: 'one half of a joint one elects alone',
    file: 'src/raft/quorum.ts',
    find: "incoming === 'won' && outgoing === 'won'",
    put: "incoming === 'won' || outgoing === 'won'",
    runs: CORES,
  },
  {
    name: 'a replica campaigns with a change still to apply',
    file: 'src/raft/election.ts',
    find: 'return !isMembershipDue(core);',
    put: 'return true;',
    runs: CORES,
  },
  {
    name: 'entries are stored without the commit index',
    file: 'src/raft/raft.ts',
    find: 'voted || core.written.commit !== log.commit',
    put: 'voted',
    runs: CORES,
  },
  {
    name: 'votes do not tell what is committed',
    file: 'src/raft/election.ts',
    find: 'if (log.matches(commit, hintTerm)) log.commitTo(commit);',
    put: '',
    runs: CORES,
  },
  {
    name: 'a leader that is no voter any more leads on',
    file: 'src/raft/reconfigure.ts',
    find: 'if (!core.voter) stepDown(core);',
    put: '',
    runs: CORES,
  },
  {
    name: 'a learner is promoted before it has caught up',
    file: 'src/raft/reconfigure.ts',
    find: "if (!newVotersCaughtUp(core, change)) return 'not-caught-up';",
    put: '',
    runs: CORES,
  },
  {
    name: 'a learner refuses its vote',
    file: 'src/raft/election.ts',
    find: 'const granted = may && ',
    put: 'const granted = may && core.voter && ',
    runs: CORES,
  },
  {
    name: 'a removed replica that asks is not told',
    file: 'src/raft/raft.ts',
    find: '  sendRemoved(core, message.from, index);',
    put: '',
    runs: CORES,
  },
  {
    name: 'a cluster is founded without those who do not answer',
    file: 'src/node/members/bootstrap.ts',
    find: "if (!peer?.hello.pristine || peer.hello.role !== 'voter') return null;",
    put: "if (!peer?.hello.pristine || peer.hello.role !== 'voter') continue;",
    runs: nodes({ workloads: ['ids'], faults: ['wipe'] }),
  },
  {
    name: 'a lost replica stays a voter beside its successor',
    file: 'src/node/members/membership-manager.ts',
    find: "[{ type: 'voter', member }, ...removals]",
    put: "[{ type: 'voter', member }]",
    runs: nodes({ workloads: ['ids'], faults: ['wipe'] }),
  },
];
