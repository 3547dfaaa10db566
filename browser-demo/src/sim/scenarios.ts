/** Scripted scenarios. The seed and inputs are fixed, so each always runs the same way. */
import { CURRENT_LEADER, FIRST, FOURTH, LEADER, SECOND, THIRD } from './node-aliases.ts';
import { DEFAULT_SEED, type Input, type Run, type TimedInput } from './protocol.ts';

export interface Scenario {
  readonly name: string;
  /** The description shown to the visitor. */
  readonly watch: string;
  readonly inputs: readonly TimedInput[];
  /** The time at which the scenario is finished, in virtual ms. */
  readonly over: number;
}

const ALL = [LEADER, FIRST, SECOND, THIRD, FOURTH];

function at(seconds: number, ...inputs: readonly Input[]): TimedInput[] {
  return inputs.map((input) => ({ at: Math.round(seconds * 1000), input }));
}

function each(type: 'crash' | 'restart', nodes: readonly number[]): Input[] {
  return nodes.map((node) => ({ type, node }));
}

function slow(nodes: readonly number[], ms: number): Input[] {
  return nodes.map((node) => ({ type: 'slowDisk', node, ms }));
}

function statement(node: number, sql: string): Input {
  return { type: 'sql', node, sql, level: 'linearizable' };
}

function note(node: number, text: string): Input {
  return statement(node, `INSERT INTO notes (text) VALUES ('${text}')`);
}

function load(perSecond: number): Input {
  return { type: 'load', perSecond };
}

/** In menu order. */
export const SCENARIOS: readonly Scenario[] = [
  {
    name: 'a lock and a live query',
    watch:
      'Programs on three nodes compete for a lock. The holder sends invoices, and a live query counts them. The holder is killed, its lease expires, and the next one takes over. That one pauses past its lease. When it resumes, its stale fencing token is rejected.',
    inputs: [
      ...at(2, { type: 'billing' }),
      ...at(7.5, { type: 'kill', node: FIRST }),
      ...at(13, { type: 'restart', node: FIRST }),
      ...at(15, { type: 'pause', node: SECOND }),
      ...at(21, { type: 'resume', node: SECOND }),
    ],
    over: 25_000,
  },
  {
    name: 'a device goes offline',
    watch:
      'A phone holds a replica. It goes offline, keeps writing to its outbox, and survives a power failure. Meanwhile a laptop adds one of the same to-dos, and the leader is killed. Back online, each write is applied once, and the duplicate is rejected.',
    inputs: [
      ...at(2, statement(LEADER, 'CREATE TABLE todos (title TEXT PRIMARY KEY, author TEXT)')),
      ...at(2.5, { type: 'device', act: 'start' }),
      ...at(4, { type: 'todo', title: 'buy milk' }),
      ...at(5.5, { type: 'device', act: 'disconnect' }),
      ...at(6.5, { type: 'todo', title: 'call Ann' }),
      ...at(7.5, { type: 'todo', title: 'pay the rent' }),
      ...at(9, statement(FIRST, "INSERT INTO todos VALUES ('call Ann', 'laptop')")),
      ...at(10, { type: 'kill', node: LEADER }),
      ...at(11.5, { type: 'device', act: 'restart' }),
      ...at(13, { type: 'todo', title: 'book a train' }),
      ...at(15, { type: 'device', act: 'reconnect' }),
      ...at(17, { type: 'restart', node: LEADER }),
    ],
    over: 19_000,
  },
  {
    name: 'split vote',
    watch:
      'The disks are slow and the leader is killed. A vote counts only once it is synced, so several candidates compete and none gets three votes in time. Once the disks are fast again, one candidate wins.',
    inputs: [
      ...at(2, ...slow([FIRST, SECOND, THIRD, FOURTH], 2400)),
      ...at(2.5, { type: 'kill', node: LEADER }),
      ...at(8.5, ...slow([FIRST, SECOND, THIRD, FOURTH], 14)),
    ],
    over: 16_000,
  },
  {
    name: 'writes on both sides',
    watch:
      'The old leader is on the minority side and appends a write that never commits: its cell stays outlined. The majority side elects a new leader and commits. When the network heals, the unacknowledged entry is overwritten.',
    inputs: [
      ...at(2.5, {
        type: 'partition',
        groups: [
          [LEADER, FIRST],
          [SECOND, THIRD, FOURTH],
        ],
      }),
      ...at(2.8, note(LEADER, 'from the smaller side')),
      ...at(6.5, note(SECOND, 'from the larger side')),
      ...at(8.5, note(THIRD, 'and one more')),
      ...at(10, { type: 'healAll' }),
    ],
    over: 14_000,
  },
  {
    name: 'slow disks',
    watch:
      'Two disks take half a second to sync: their cells stay dashed, but writes are as fast as before, because the three fastest disks are a quorum. Then a third one slows down, and every write waits for it.',
    inputs: [
      ...at(2, load(8)),
      ...at(3, ...slow([THIRD, FOURTH], 500)),
      ...at(7, ...slow([SECOND], 500)),
      ...at(11, load(0)),
    ],
    over: 13_000,
  },
  {
    name: 'a wiped node catches up',
    watch:
      'A node loses its disk while the leader writes checkpoints and compacts its log. The node rejoins as a new, non-voting replica and receives a snapshot and the log after it. One membership change then replaces the lost replica with it.',
    inputs: [
      ...at(2, load(15)),
      ...at(3, { type: 'kill', node: FOURTH }),
      ...at(4.5, { type: 'snapshot', node: CURRENT_LEADER }),
      ...at(6, { type: 'snapshot', node: CURRENT_LEADER }),
      ...at(6.5, { type: 'wipe', node: FOURTH }, { type: 'restart', node: FOURTH }),
      ...at(10, load(0)),
    ],
    over: 14_000,
  },
  {
    name: 'members change under load',
    watch:
      'A sixth node joins as a learner, is promoted, and then the leader itself leaves. For a moment the old and the new majority must both agree. Writes continue throughout.',
    inputs: [
      ...at(2, load(15)),
      ...at(3, { type: 'add', node: 6 }),
      ...at(6, { type: 'promote', node: 6 }),
      ...at(9, { type: 'remove', node: LEADER }),
      ...at(14, load(0)),
    ],
    over: 16_000,
  },
  {
    name: 'a clock runs fast',
    watch:
      'The clock of one node runs ten times too fast, so its election timeout expires between heartbeats. It runs a pre-vote before it raises its term. The nodes in contact with the leader reject it, so the cluster is not disrupted.',
    inputs: [
      ...at(3, { type: 'drift', node: SECOND, ppm: 9_000_000 }),
      ...at(6, note(FIRST, 'the leader is stable')),
      ...at(9, { type: 'drift', node: SECOND, ppm: 0 }),
    ],
    over: 11_000,
  },
  {
    name: 'log corruption',
    watch:
      'A bit flips in the log of a node that is down. A checksum detects the corruption, and the node refuses to start. With an empty disk it receives all data from the others.',
    inputs: [
      ...at(2, load(10)),
      ...at(4, { type: 'kill', node: THIRD }),
      ...at(5, { type: 'flipBit', node: THIRD }),
      ...at(6, { type: 'restart', node: THIRD }),
      ...at(8.5, { type: 'wipe', node: THIRD }, { type: 'restart', node: THIRD }),
      ...at(11, load(0)),
    ],
    over: 14_000,
  },
  {
    name: 'an old disk comes back',
    watch:
      'A node is restored from a disk copy that lacks entries it had acknowledged. That would break the guarantee that a quorum holds every row. The other nodes detect this and reject the node.',
    inputs: [
      ...at(2, { type: 'copyDisk', node: FIRST }, load(10)),
      ...at(4, { type: 'kill', node: FIRST }),
      ...at(5, { type: 'restart', node: FIRST }),
      ...at(7, { type: 'kill', node: FIRST }, { type: 'oldDisk', node: FIRST }, load(0)),
      ...at(8, { type: 'restart', node: FIRST }),
    ],
    over: 12_000,
  },
  {
    name: 'one direction fails',
    watch:
      'Messages from the leader to one node are lost, while the other direction works. That node gets no heartbeats and starts a pre-vote, a trial election that the others reject. It catches up when the link is restored.',
    inputs: [
      ...at(2, load(5)),
      ...at(3, { type: 'cut', from: LEADER, to: THIRD }),
      ...at(9, { type: 'heal', from: LEADER, to: THIRD }),
      ...at(11, load(0)),
    ],
    over: 13_000,
  },
  {
    name: 'the power fails everywhere',
    watch:
      'All five machines lose power during writes. Every acknowledged row was synced to at least three disks and survives the restart. Only unacknowledged writes can be lost.',
    inputs: [
      ...at(2, load(30)),
      ...at(5, ...each('crash', ALL)),
      ...at(6.5, ...each('restart', ALL)),
      ...at(12, load(0), note(CURRENT_LEADER, 'after the power came back')),
    ],
    over: 15_000,
  },
  {
    name: 'bank transfers in chaos',
    watch:
      'Nodes are killed, paused and partitioned at random while money moves between eight accounts. The total balance, the last invariant above, never changes.',
    inputs: [
      ...at(2, load(10), { type: 'chaos', on: true }),
      ...at(32, { type: 'chaos', on: false }),
    ],
    over: 38_000,
  },
];

export function runOf({ inputs }: Scenario): Run {
  return { seed: DEFAULT_SEED, inputs };
}
