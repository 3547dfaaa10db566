/** The web worker that runs the simulation and sends updates to the page. */
import { frozenClockEngine } from '../../../src/runtime/frozen-clock-engine.ts';
import type { Engine } from '../../../wasm/engine.ts';
import { SQLITE_HASH } from '../../../wasm/load/sqlite-hash.ts';
import { createSqliteEngine } from '../../../wasm/sqlite/engine.ts';
import { Player } from './player.ts';
import type { Run, WorkerMessage, WorkerRequest } from './protocol.ts';

const TICK_MS = 16;
/** Time budget per tick. */
const BUDGET_MS = 12;
/** The part of the budget available to standby executions during playback. */
const STANDBY_BUDGET_MS = 4;
/** Maximum number of standby executions, depending on device memory. */
const MAX_STANDBYS = 7;
const MAX_STANDBYS_SMALL = 3;
/** Minimum number of messages between two standbys: about 0.6 s of replay on a laptop. */
const MESSAGES_APART = 10_000;
const SMALL_GB = 4;
/** A shorter replay reports no progress. */
const UNANNOUNCED_MS = 300;

const page = globalThis as unknown as {
  postMessage(news: WorkerMessage, transfer?: Transferable[]): void;
  onmessage: ((event: { readonly data: WorkerRequest }) => void) | null;
};

/** Assume a small device if the browser does not report its memory. */
const { deviceMemory = SMALL_GB } = navigator as { readonly deviceMemory?: number };
const standbys = {
  most: deviceMemory > SMALL_GB ? MAX_STANDBYS : MAX_STANDBYS_SMALL,
  apart: MESSAGES_APART,
};

let engine: Engine | null = null;
let player: Player | null = null;
let rate = 1;
let owed = 0;
let tickedAt = 0;

function tick(): void {
  const now = performance.now();
  const passed = Math.min(100, now - tickedAt);
  tickedAt = now;
  if (player?.playing) {
    // A slow machine slows virtual time down instead of skipping ahead.
    owed = Math.min(owed + passed * rate, 100 * rate);
    const whole = Math.floor(owed);
    const before = player.now;
    player.forward(whole, () => performance.now() - now < BUDGET_MS);
    owed -= player.now - before;
    page.postMessage(player.takeUpdate());
  }
  const busy = performance.now();
  const end = player?.playing
    ? Math.min(now + BUDGET_MS, busy + STANDBY_BUDGET_MS)
    : now + BUDGET_MS;
  player?.advanceStandbys(() => performance.now() < end);
}

function progressTo(goal: number): (at: number) => void {
  const begun = performance.now();
  return (at) => {
    if (performance.now() - begun < UNANNOUNCED_MS) return;
    page.postMessage({ type: 'progress', at, goal });
  };
}

function start(run: Run, until: number | null): void {
  const begun = performance.now();
  player = new Player(engine!, run, standbys);
  player.boot(until, progressTo(until ?? 0));
  player.playing = until === null;
  owed = 0;
  const bootMs = performance.now() - begun;
  page.postMessage({ type: 'started', seed: run.seed, bootMs });
  page.postMessage(player.takeUpdate());
}

function begin({
  sqlite,
  trampolines,
  run,
  until,
}: Extract<WorkerRequest, { type: 'start' }>): void {
  // Virtual time does not advance while a statement runs.
  engine = frozenClockEngine(createSqliteEngine({ sqlite, trampolines, hash: SQLITE_HASH }));
  // The timer is set first, because a run that fails at startup is followed by another.
  setInterval(guarded(tick), TICK_MS);
  guarded(start)(run, until);
  tickedAt = performance.now();
}

function handle(request: Exclude<WorkerRequest, { type: 'start' }>): void {
  if (request.type === 'restart') {
    start(request.run, request.until);
    return;
  }
  if (player === null) return;
  switch (request.type) {
    case 'play':
      player.playing = request.on;
      // Record the exact state at the pause.
      if (!request.on) player.simulation.recordFrame();
      owed = 0;
      break;
    case 'rate':
      rate = request.rate;
      owed = 0;
      break;
    case 'look':
      player.focus(request.at);
      return;
    case 'step':
      player.playing = false;
      player.step();
      break;
    case 'act': {
      const begun = performance.now();
      const past = player.act(request.at, request.input, progressTo(request.at));
      if (past)
        page.postMessage({ type: 'forked', at: player.now, tookMs: performance.now() - begun });
      break;
    }
    case 'export': {
      const bytes = player.simulation.export(request.node);
      if (bytes === null) break;
      page.postMessage({ type: 'export', name: `quorlite-n${request.node}.db`, bytes }, [
        bytes.buffer,
      ]);
      break;
    }
  }
  page.postMessage(player.takeUpdate());
}

/** Reports errors to the page, which offers a restart. */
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
