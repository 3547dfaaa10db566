/**
 * Walks the demo's tour in virtual time, in random orders and at random paces. A conclusion is
 * compared with the event list and the nodes' own state, which the tour does not read.
 */
import { expect, test } from 'vitest';
import { recordOf } from '../../../browser-demo/src/page/chapter-record.ts';
import { CHAPTERS, type Step, verdictOf } from '../../../browser-demo/src/page/chapters.ts';
import { repairsOf } from '../../../browser-demo/src/page/cluster-state.ts';
import type { Verdict } from '../../../browser-demo/src/page/conclusions.ts';
import { History } from '../../../browser-demo/src/page/history.ts';
import { Player } from '../../../browser-demo/src/sim/player.ts';
import type { Input, ResultView } from '../../../browser-demo/src/sim/protocol.ts';
import { createVirtualWorld } from '../../../src/tools/simulator/virtual/world.ts';
import { seeds } from '../../support/campaign.ts';
import { engineUnderTest } from '../../support/engine.ts';

/** The time that a visitor takes to read before the next click. */
const HUMAN_MS = 3000;
const PAUSES_MS = [0, 0, 15, 70, 300, 1500, 5500];

/** Does what the page does, without a browser. */
class Visitor {
  readonly history = new History();
  readonly player: Player;
  /** The synced index of each node that lost power in this chapter. */
  powerFailures: { readonly node: number; readonly synced: number }[] = [];
  #chapter = CHAPTERS[0]!;
  #begunAt = 0;

  constructor(seed: string) {
    this.player = new Player(engineUnderTest(), { seed, inputs: [] });
    this.player.boot(null);
    this.wait(500);
  }

  wait(ms: number): void {
    this.player.forward(ms);
    const update = this.player.takeUpdate();
    if (update.type === 'news') this.history.add(update);
  }

  act(input: Input): void {
    if (input.type === 'crash') {
      const { durable } = this.player.simulation.members[input.node - 1]!;
      this.powerFailures.push({ node: input.node, synced: durable });
    }
    this.player.act(this.player.now, input);
    this.wait(0);
  }

  repair(): void {
    this.act({ type: 'load', perSecond: 0 });
    for (const input of repairsOf(this.history.moments.at(-1)!)) this.act(input);
  }

  open(chapter: number): void {
    this.wait(1);
    this.repair();
    this.#chapter = CHAPTERS[chapter - 1]!;
    this.#begunAt = this.player.now;
    this.powerFailures = [];
  }

  get steps(): readonly Step[] {
    return this.#chapter.steps(recordOf(this.history, this.#begunAt, this.player.now));
  }

  get verdict(): Verdict | null {
    return verdictOf(this.#chapter, recordOf(this.history, this.#begunAt, this.player.now));
  }

  /** The events of this chapter, one per line. */
  get events(): string {
    const events = this.history.events.filter(({ at }) => at >= this.#begunAt);
    return events.map(({ text }) => text).join('\n');
  }

  get answer(): ResultView {
    return [...this.history.answers.values()].at(-1)!;
  }

  /** A disabled button does nothing. */
  click(name: string): void {
    const { input, waits } = this.steps.find((step) => step.name === name)!;
    if (!waits) this.act(input);
  }

  walk(names: readonly string[], pauseMs: number = HUMAN_MS): void {
    for (const name of names) {
      this.click(name);
      this.wait(pauseMs);
    }
  }

  run(node: number, sql: string): void {
    this.act({ type: 'sql', node, sql, level: 'linearizable' });
  }
}

const REFUSED = '(?:NO_QUORUM|NOT_LEADER|LEADER_CHANGED|TIMEOUT)';

/** By chapter: the events that must have happened, in order, given the numbers in its conclusion. */
const EVIDENCE: readonly ((numbers: number[]) => string[][])[] = [
  ([index]) => [[`INSERT.* ok at index ${index},`]],
  ([node, term]) => [[`n${node} is elected leader in term ${term}$`]],
  ([write, lost, next, read]) => [
    [
      `INSERT.* ok at index ${write},`,
      `n${lost} was killed`,
      `n${next} is elected`,
      `SELECT.* ok at index ${read},`,
    ],
  ],
  ([node]) => [[`partition: (n\\d )?n${node} \\|`, `n${node}: INSERT.* ${REFUSED}`]],
  ([node, write]) => {
    const earlier = Array.from({ length: write! }, (_, index) => index).join('|');
    const isolated = `partition: n${node} \\|`;
    return [
      [isolated, `n${node}: SELECT.* ${REFUSED}`],
      [`INSERT.* ok at index ${write},`, `n${node}: SELECT.* ok at index (${earlier}),`],
    ];
  },
  ([node, write]) => [
    [`n${node} lost power`, `n${node} starts$`],
    [`INSERT.* ok at index ${write},`],
  ],
  ([node]) => [
    [`n${node} has an empty disk`, `n${node} starts$`, 'membership at \\d+: \\d voters$'],
  ],
  ([node, voters]) => [[`promote n${node}`, `membership at \\d+: ${voters} voters$`]],
];

function expectTrueConclusion(visitor: Visitor, chapter: number): void {
  const { verdict, events } = visitor;
  if (!verdict?.isDone) return;
  const numbers = verdict.text.match(/\d+/g)!.map(Number);
  for (const sequence of EVIDENCE[chapter - 1]!(numbers)) {
    expect(events, verdict.text).toMatch(new RegExp(sequence.join('[^]*'), 'm'));
  }
  if (chapter !== 6) return;
  const [node, write] = numbers as [number, number];
  const wasUnsynced = visitor.powerFailures.some((one) => one.node === node && one.synced < write);
  expect(wasUnsynced, verdict.text).toBe(true);
}

/** Follows the chapter's buttons from left to right, and expects its conclusion. */
function finish(visitor: Visitor, chapter: number): void {
  visitor.wait(HUMAN_MS);
  for (const { name } of visitor.steps) {
    visitor.walk([name]);
    if (visitor.answer?.answered === null) visitor.wait(HUMAN_MS);
  }
  visitor.wait(HUMAN_MS);
  expect(visitor.verdict, `chapter ${chapter}:\n${visitor.events}`).toMatchObject({ isDone: true });
  expectTrueConclusion(visitor, chapter);
}

test('at a human pace every chapter concludes, also in a second tour of the same run', () => {
  const visitor = new Visitor('4711');
  for (let tour = 0; tour < 2; tour++) {
    for (let chapter = 1; chapter <= CHAPTERS.length; chapter++) {
      visitor.open(chapter);
      expect(visitor.verdict?.isDone ?? false, `chapter ${chapter}`).toBe(false);
      finish(visitor, chapter);
    }
  }
});

test.each(seeds(2))('random clicks at random paces give only true conclusions: seed %i', (seed) => {
  const { random } = createVirtualWorld(`clicks ${seed}`);
  const visitor = new Visitor(`tour ${seed}`);
  for (const chapter of random.shuffle(CHAPTERS.map((_, i) => i + 1))) {
    visitor.open(chapter);
    for (let click = 0; click < 3 * visitor.steps.length; click++) {
      if (random.chance(0.1)) visitor.run(random.between(1, 5), 'SELECT * FROM ntoes');
      else visitor.click(random.pick(visitor.steps).name);
      visitor.wait(random.pick(PAUSES_MS));
      expectTrueConclusion(visitor, chapter);
    }
    // Let the statements finish. Whatever was clicked, the visitor can still finish the chapter.
    visitor.repair();
    visitor.wait(2 * HUMAN_MS);
    if (!visitor.verdict?.isDone) finish(visitor, chapter);
  }
});

test.each([
  [3, ['Kill the leader', 'Write a row', 'Read it'], /before a write of yours/],
  [4, ['Write on the minority', 'Split 2 | 3'], /write succeeded/],
  [5, ['Write elsewhere', 'Linearizable read', 'Stale read'], /missed no acknowledged write/],
  [
    5,
    ['Isolate one', 'Write elsewhere', 'Stale read', 'Heal', 'Linearizable read'],
    /read succeeded/,
  ],
  [6, ['Write', 'Cut its power', 'Start it'], /had no unsynced entry/],
])('chapter %i explains why %j shows nothing', (chapter, names, hint) => {
  const visitor = new Visitor('4711');
  visitor.open(chapter);
  visitor.walk(names);
  expect(visitor.verdict).toEqual({ isDone: false, text: expect.stringMatching(hint) });
});

test('a statement ends when its node is killed or stays paused, and says whether it may be applied', () => {
  const visitor = new Visitor('4711');
  visitor.run(2, "INSERT INTO notes (text) VALUES ('unknown')");
  visitor.act({ type: 'kill', node: 2 });
  visitor.wait(10);
  expect(visitor.answer.error).toBe(
    'n2 stopped before it responded; the write may still be applied',
  );
  visitor.run(3, 'SELECT * FROM notes');
  visitor.act({ type: 'pause', node: 3 });
  visitor.wait(6000);
  const abandoned = visitor.answer;
  expect(abandoned.error).toMatch(/^n3 did not respond in time/);
  visitor.act({ type: 'resume', node: 3 });
  visitor.wait(2000);
  expect(visitor.answer).toEqual(abandoned);
});
