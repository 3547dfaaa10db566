/** Mistakes in the transactions that run on their client's node, and in the grace before a transfer (decision 0079). */
import type { Swarm } from '../../../../src/tools/simulator/swarm.ts';
import { type Mutant, nodes, type Runs } from '../mutant.ts';

const DIRECTORY = 'src/node/transactions';

function embedded(workload: string, faults: readonly string[], swarm: Partial<Swarm> = {}): Runs {
  return nodes({ workloads: [workload], faults, swarm: { embedded: 1, ...swarm } });
}

function withoutFaults(swarm: Partial<Swarm> = {}): Runs {
  return embedded('loans', [], { faultsMs: 3000, ...swarm });
}

function during(outage: string, ...probes: string[]): Runs {
  return { kind: 'availability', outages: [outage], probes };
}

export const LOCAL_TRANSACTIONS: readonly Mutant[] = [
  {
    name: 'a loan is used before its index is applied',
    file: `${DIRECTORY}/borrower.ts`,
    find: 'index <= applyWaiters.applied',
    put: 'index >= 0',
    runs: withoutFaults(),
  },
  {
    name: 'a loan never becomes due',
    file: `${DIRECTORY}/loan.ts`,
    find: '!this.successors || ',
    put: '',
    runs: during('follower-busy-with-lock', 'embedded-transaction'),
  },
  {
    name: "a transaction starts before its predecessor's commit is applied",
    file: `${DIRECTORY}/borrower.ts`,
    find: 'kept.unapplied === 0',
    put: 'true',
    runs: withoutFaults(),
  },
  {
    name: 'a transaction joins a loan before an earlier write of its node',
    file: `${DIRECTORY}/executor.ts`,
    find: '() => proposals.submittedSql',
    put: '() => 0',
    runs: withoutFaults(),
  },
  {
    name: 'a snapshot without the lock needs no read index',
    file: `${DIRECTORY}/executor.ts`,
    find: "'readonly' || this.#hooks.local !== undefined",
    put: "'readonly'",
    runs: embedded('serial', ['clog', 'isolate']),
  },
  {
    name: 'a lock holder that has only read commits without the leader',
    file: `${DIRECTORY}/transitions.ts`,
    find: 'needsLog || hasReadUnderLoan',
    put: 'needsLog',
    runs: during('follower-frozen-before-grant'),
  },
  {
    name: 'the leader confirms the reads of a revoked loan',
    file: `${DIRECTORY}/commits.ts`,
    find: 'loan && step.flags & FLAG_NO_WRITES',
    put: 'step.flags & FLAG_NO_WRITES',
    runs: during('follower-frozen-before-grant'),
  },
  {
    name: 'a replaced leader confirms the reads of its loan',
    file: `${DIRECTORY}/commits.ts`,
    find: 'this.#executor.whenConfirmed((error) => {',
    put: '((done) => done(null))((error) => {',
    runs: { ...during('replaced-leader-lends'), swarm: { voters: 5 } },
  },
  {
    name: 'the loan of a silent node is not revoked in time',
    file: `${DIRECTORY}/holder.ts`,
    find: 'isLoan ? LOCK_IDLE_MS',
    put: 'isLoan ? given.maxIdleMs',
    runs: during('follower-frozen-with-lock'),
  },
  {
    name: 'a borrower sends no keep-alive',
    file: `${DIRECTORY}/borrower.ts`,
    find: ' this.#keepAlive(database, borrowing, loan, isWorking);',
    put: ' return;',
    runs: during('follower-slow-with-lock'),
  },
  {
    name: 'a borrower that lags keeps its loan',
    file: `${DIRECTORY}/borrower.ts`,
    find: 'const LATE_MS = 200;',
    put: 'const LATE_MS = Infinity;',
    runs: during('follower-disk-hung-with-lock', 'embedded-transaction'),
  },
  {
    name: "a follower's transaction ends with the leader",
    file: `${DIRECTORY}/local-transactions.ts`,
    find: 'const isEmbedded = !isRemote',
    put: 'const isEmbedded = false',
    runs: during('leader-killed-in-transactions'),
  },
  {
    name: 'a transcript is resent without its session',
    file: `${DIRECTORY}/borrower.ts`,
    find: 'encodeCommand(command, operationBytes(step)',
    put: 'encodeCommand(NO_SESSION, operationBytes(step)',
    runs: embedded('loans', ['lossy'], { strands: 3 }),
  },
  {
    name: 'a reservation of ids waits for the loan that needs it',
    file: `${DIRECTORY}/id-blocks.ts`,
    find: ' || holder?.isLoan === true',
    put: '',
    runs: during('ids-under-loan'),
  },
  {
    name: "times: a loan counts from the borrower's clock",
    file: `${DIRECTORY}/loan.ts`,
    find: 'this.#grantedWall = wall;',
    put: 'this.#grantedWall = Math.floor(host.options.platform.clock.wallMs());',
    runs: withoutFaults({ clockErrorMs: 20_000 }),
  },
  {
    name: 'times: a statement may be older than its snapshot',
    file: `${DIRECTORY}/borrower.ts`,
    find: 'Math.max(machine.wall, atLeast)',
    put: 'atLeast',
    runs: during('skewed-clock'),
  },
  {
    name: 'times: statements keep theirs when they move under a loan',
    file: `${DIRECTORY}/transitions.ts`,
    find: 'return index > readAt || ahead > 0 || !loan.isClockRight;',
    put: 'return false;',
    runs: embedded('serial', []),
  },
  {
    name: 'times: the leader accepts those of a wrong clock',
    file: 'src/node/writes/timestamps.ts',
    find: 'agreed + TOLERANCE_MS',
    put: 'Infinity',
    runs: during('skewed-clock'),
  },
  {
    name: 'times: a fast clock takes the date along in small steps',
    file: 'src/node/writes/timestamps.ts',
    find: 'agreed + TOLERANCE_MS',
    put: 'wall + TOLERANCE_MS',
    runs: during('skewed-clock'),
  },
  {
    name: 'times: the leader does not advance its date',
    file: 'src/node/writes/timestamps.ts',
    find: 'this.#last = { wall: wanted, elapsed };',
    put: '',
    runs: withoutFaults({ clockErrorMs: 800 }),
  },
  {
    name: 'times: a transcript keeps them after a later write',
    file: `${DIRECTORY}/forwarded-times.ts`,
    find: 'lock.isHeld || sqlOrder.hasWriteAfter(index)',
    put: 'lock.isHeld',
    runs: withoutFaults(),
  },
  {
    name: 'times: a transcript keeps them while it waits for the lock',
    file: `${DIRECTORY}/forwarded-times.ts`,
    find: 'lock.isHeld || sqlOrder.hasWriteAfter(index)',
    put: 'sqlOrder.hasWriteAfter(index)',
    runs: withoutFaults(),
  },
  {
    name: 'times: the writes of earlier leaders overtake no transcript',
    file: `${DIRECTORY}/forwarded-times.ts`,
    find: 'if (index >= floor) return false;',
    put: 'return false;',
    runs: during('overtaken-before-transfer'),
  },
  {
    name: 'times: the commits of a loan keep them in any order',
    file: `${DIRECTORY}/forwarded-times.ts`,
    find: 'from < loan.newestWall || ',
    put: '',
    runs: during('reordered-commits'),
  },
  {
    name: 'a transfer does not wait for open transactions',
    file: `${DIRECTORY}/grace.ts`,
    find: 'gate?.pause() === false',
    put: 'false',
    runs: during('transfer-in-transactions'),
  },
  {
    name: 'a leader that is about to transfer begins transactions',
    file: `${DIRECTORY}/gate.ts`,
    find: 'else if (this.#pause && ',
    put: 'else if (false && ',
    runs: during('transfer-in-transactions'),
  },
  {
    name: 'a node that shuts down does not wait for its own transactions',
    file: 'src/node/shutdown.ts',
    find: 'node.localTransactions.leave(), GRACE_MS',
    put: 'node.localTransactions.leave(), 0',
    runs: during('follower-restarted-in-transactions'),
  },
  {
    name: 'a leader that shuts down does not wait for those of other nodes',
    file: 'src/node/shutdown.ts',
    find: 'isGateIdle, GRACE_MS',
    put: 'isGateIdle, 0',
    runs: during('leader-restarted-in-transactions'),
  },
  {
    name: 'a node that shuts down begins the read-only transactions of remote clients',
    file: `${DIRECTORY}/local-transactions.ts`,
    find: 'this.#isLeaving = true;',
    put: '',
    runs: during('begin-during-shutdown'),
  },
];
