/** How much of each turn the demo's worker spends on the cluster, and how many executions wait in the past of a run. */
import { countingEngine } from '../../../src/runtime/counting-engine.ts';
import type { Engine } from '../../../wasm/engine.ts';
import { SQLITE_HASH } from '../../../wasm/load/sqlite-hash.ts';
import { createSqliteEngine } from '../../../wasm/sqlite/engine.ts';
import { Player } from './player.ts';
import type { Ask, News, Run } from './protocol.ts';

/** The page gets news so often. */
const TURN_MS = 16;
/** So much of a turn may be spent in the cluster. */
const BUDGET_MS = 12;
/** So much of it may be spent on executing the run a second time, in case somebody acts in its past. */
const REHEARSAL_MS = 4;
/** Worlds that wait in the past, by how many gigabytes of memory the machine has. */
const MOST = 7;
const MOST_SMALL = 3;
/** Messages between two of them, at least: 0.6 s of a laptop's time. */
const APART = 10_000;
const SMALL_GB = 4;
/** Shorter executions are over before anybody could read how far they are, milliseconds. */
const UNANNOUNCED_MS = 300;

const page = globalThis as unknown as {
  postMessage(news: News, transfer?: Transferable[]): void;
  onmessage: ((event: { readonly data: Ask }) => void) | null;
};

/** Not every browser tells; those that do not run on machines of all sizes. */
const { deviceMemory = SMALL_GB } = navigator as { readonly deviceMemory?: number };
const waiting = { most: deviceMemory > SMALL_GB ? MOST : MOST_SMALL, apart: APART };

let engine: Engine | null = null;
let player: Player | null = null;
let rate = 1;
let owed = 0;
let turnedAt = 0;

function turn(): void {
  const now = performance.now();
  const passed = Math.min(100, now - turnedAt);
  turnedAt = now;
  if (player?.playing) {
    // A machine that cannot keep up shows slower time, never a jump.
    owed = Math.min(owed + passed * rate, 100 * rate);
    const whole = Math.floor(owed);
    const before = player.now;
    player.forward(whole, () => performance.now() - now < BUDGET_MS);
    owed -= player.now - before;
    page.postMessage(player.news());
  }
  const busy = performance.now();
  const end = player?.playing ? Math.min(now + BUDGET_MS, busy + REHEARSAL_MS) : now + BUDGET_MS;
  player?.rehearse(() => performance.now() < end);
}

/** Says how far an execution is that takes long. */
function progressTo(goal: number): (at: number) => void {
  const begun = performance.now();
  return (at) => {
    if (performance.now() - begun < UNANNOUNCED_MS) return;
    page.postMessage({ type: 'progress', at, goal });
  };
}

function start(run: Run, until: number | null): void {
  const begun = performance.now();
  player = new Player(engine!, run, waiting);
  player.boot(until, progressTo(until ?? 0));
  player.playing = until === null;
  owed = 0;
  const bootMs = performance.now() - begun;
  page.postMessage({ type: 'started', seed: run.seed, bootMs });
  page.postMessage(player.news());
}

function begin({ sqlite, trampolines, run, until }: Extract<Ask, { type: 'start' }>): void {
  // Simulated time stands still while a statement runs.
  engine = countingEngine(createSqliteEngine({ sqlite, trampolines, hash: SQLITE_HASH }));
  // The timer is set first, because a run that fails at startup is followed by another.
  setInterval(guarded(turn), TURN_MS);
  guarded(start)(run, until);
  turnedAt = performance.now();
}

function handle(ask: Exclude<Ask, { type: 'start' }>): void {
  if (ask.type === 'restart') {
    start(ask.run, ask.until);
    return;
  }
  if (player === null) return;
  switch (ask.type) {
    case 'play':
      player.playing = ask.on;
      // The moment at which time stops is shown exactly.
      if (!ask.on) player.simulation.picture();
      owed = 0;
      break;
    case 'rate':
      rate = ask.rate;
      owed = 0;
      break;
    case 'look':
      player.look(ask.at);
      return;
    case 'step':
      player.playing = false;
      player.step();
      break;
    case 'act': {
      const begun = performance.now();
      const past = player.act(ask.at, ask.input, progressTo(ask.at));
      if (past)
        page.postMessage({ type: 'forked', at: player.now, tookMs: performance.now() - begun });
      break;
    }
    case 'export': {
      const bytes = player.simulation.export(ask.node);
      if (bytes === null) break;
      page.postMessage({ type: 'export', name: `quorlite-n${ask.node}.db`, bytes }, [bytes.buffer]);
      break;
    }
  }
  page.postMessage(player.news());
}

/** Errors are told to the page, which says so and offers to start again. */
function guarded<A extends unknown[]>(run: (...args: A) => void): (...args: A) => void {
  return (...args) => {
    try {
      run(...args);
    } catch (error) {
      fail(error);
    }
  };
}

function fail(error: unknown): void {
  if (player !== null) player.playing = false;
  const message = error instanceof Error ? `${error.message}\n${error.stack ?? ''}` : String(error);
  page.postMessage({ type: 'failed', message });
}

page.onmessage = ({ data }) => {
  if (data.type === 'start') guarded(begin)(data);
  else guarded(handle)(data);
};
