/** Mistakes that only slow links reveal. */
import { CORES, type Mutant, nodes } from '../mutant.ts';

const SLOW = nodes({
  workloads: ['register'],
  faults: [],
  swarm: { slowLinks: true, faultsMs: 100, electionMs: 300 },
});

export const LINKS: readonly Mutant[] = [
  {
    name: 'an empty append overtakes the entries before it',
    file: 'src/node/peers/frames.ts',
    find: 'message.type === MessageType.append ?',
    put: 'message.entries.length > 0 ?',
    runs: SLOW,
  },
  {
    name: 'a repeated probe carries its entries again',
    file: 'src/raft/replication.ts',
    find: 'probed === next &&',
    put: 'false &&',
    runs: CORES,
  },
  {
    name: 'a forwarded write is resent while it is in transit',
    file: 'src/node/writes/proposals.ts',
    find: 'if (isExtended) this.#forwarding.postpone();',
    put: "if (isExtended && slowLink === '') this.#forwarding.postpone();",
    runs: SLOW,
  },
  {
    name: 'election timeouts ignore the round trip',
    file: 'src/raft/raft.ts',
    find: 'this.#core.silenceTicks = silenceTicks;',
    put: '',
    runs: SLOW,
  },
  {
    name: 'a forwarded read expires before its response can arrive',
    file: 'src/raft/reads.ts',
    find: 'core.requestTicks',
    put: 'core.limits.electionTicks',
    runs: SLOW,
  },
  {
    name: 'a default timeout expires during replication',
    file: 'src/node/peers/transfer-watch.ts',
    find: "result === 'won' &&",
    put: 'false &&',
    runs: SLOW,
  },
  {
    name: 'a large entry enters the log without a preload',
    file: 'src/node/writes/batches.ts',
    find: 'if (preloads.send(batch.preload))',
    put: 'if (true)',
    runs: SLOW,
  },
  {
    name: 'a forwarded renewal waits for a preload',
    file: 'src/node/writes/proposals.ts',
    find: 'write.isRenewal = isRenewal(body[0]!);',
    put: '',
    runs: SLOW,
  },
];
