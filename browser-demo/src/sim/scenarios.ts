/**
 * The demo's ready-made situations (split vote, slow disks, a bit rots): each is a seed and inputs, and so the same run
 * every time.
 */
import { FIRST, FOURTH, LEADER, SECOND, THIRD, WHO_LEADS } from './cast.ts';
import type { Input, Run, TimedInput } from './protocol.ts';

/** A situation to look at. */
export interface Scenario {
  /** Also its seed. */
  readonly name: string;
  /** What to watch, in a sentence or two. */
  readonly watch: string;
  readonly inputs: readonly TimedInput[];
  /** By then what it shows has happened, milliseconds. */
  readonly over: number;
}

const ALL = [LEADER, FIRST, SECOND, THIRD, FOURTH];

/** At a time in seconds, all of these. */
function at(seconds: number, ...inputs: readonly Input[]): TimedInput[] {
  return inputs.map((input) => ({ at: Math.round(seconds * 1000), input }));
}

function each(type: 'crash' | 'restart', nodes: readonly number[]): Input[] {
  return nodes.map((node) => ({ type, node }));
}

function slow(nodes: readonly number[], ms: number): Input[] {
  return nodes.map((node) => ({ type: 'slowDisk', node, ms }));
}

function note(node: number, text: string): Input {
  const sql = `INSERT INTO notes (text) VALUES ('${text}')`;
  return { type: 'sql', node, sql, level: 'linearizable' };
}

function load(perSecond: number): Input {
  return { type: 'load', perSecond };
}

/** All of them, in the order of the menu. */
export const SCENARIOS: readonly Scenario[] = [
  {
    name: 'a lock and a live query',
    watch:
      'Programs in three nodes want one lock; its holder sends invoices, and a live query counts them. The holder dies, its lease runs out, and the next takes over. That one is paused for too long: it wakes up, believes that it still has the lock, and its write is refused.',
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
    name: 'split vote',
    watch:
      'The disks have become slow, and the leader dies. A vote counts once it is synced; until then others stand as well, the votes split, and nobody has three in time. With quick disks one node is first, and that settles it.',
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
      'The old leader is on the smaller side and still takes a write: its outlined cell never fills. The larger side elects its own leader and commits. When the network heals, the entry that nobody was promised gives way.',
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
      'Two disks take half a second to sync: their cells stay dashed, and writes are as quick as before, because the three fastest disks are a quorum. Then a third one slows down, and every write waits for it.',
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
      'A node loses its disk, while the leader takes snapshots and drops the log before them. With an empty disk it is a new replica, which may not vote: it gets a snapshot and the log behind it, then it replaces the lost one in a single change of members.',
    inputs: [
      ...at(2, load(15)),
      ...at(3, { type: 'kill', node: FOURTH }),
      ...at(4.5, { type: 'snapshot', node: WHO_LEADS }),
      ...at(6, { type: 'snapshot', node: WHO_LEADS }),
      ...at(6.5, { type: 'wipe', node: FOURTH }, { type: 'restart', node: FOURTH }),
      ...at(10, load(0)),
    ],
    over: 14_000,
  },
  {
    name: 'members change under load',
    watch:
      'A sixth node joins as a learner, is promoted, and then the leader itself leaves. For a moment the old and the new majority must both agree. The writes go on all the time.',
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
      'The clock of one node runs ten times too fast, so its patience ends between two heartbeats. It asks who would vote for it before it raises its term; those that hear the leader refuse, and nobody is disturbed.',
    inputs: [
      ...at(3, { type: 'drift', node: SECOND, ppm: 9_000_000 }),
      ...at(6, note(FIRST, 'nobody is disturbed')),
      ...at(9, { type: 'drift', node: SECOND, ppm: 0 }),
    ],
    over: 11_000,
  },
  {
    name: 'a bit rots',
    watch:
      'A bit flips in the log of a node that is down. Its checksum tells when it starts: it refuses, rather than guess. With an empty disk it gets everything anew from the others.',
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
      'Somebody restores a copy of a disk that is older than what this node has acknowledged. It would break the promise that a quorum holds every row; the others remember, and refuse it.',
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
      'The leader does not reach one node any more, while everything from there arrives. That node hears no leader and asks for votes; the others hear one, and refuse. It reads the newest rows again when the way is open.',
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
      'All five machines lose power in the middle of writing. What was acknowledged was synced on three disks at least: after the restart every such row is there, and the rest was never promised.',
    inputs: [
      ...at(2, load(30)),
      ...at(5, ...each('crash', ALL)),
      ...at(6.5, ...each('restart', ALL)),
      ...at(12, load(0), note(WHO_LEADS, 'after the power came back')),
    ],
    over: 15_000,
  },
  {
    name: 'chaos with a bank',
    watch:
      'Nodes die, pause and lose each other by chance, while money moves between eight accounts. The total of the bank, the last of the rules above, never changes.',
    inputs: [
      ...at(2, load(10), { type: 'chaos', on: true }),
      ...at(32, { type: 'chaos', on: false }),
    ],
    over: 38_000,
  },
];

/** The run that shows a scenario. */
export function runOf({ name, inputs }: Scenario): Run {
  return { seed: name, inputs };
}
