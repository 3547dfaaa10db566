/** The state of the demo's page: the recorded run and its worker, the first seed, what is selected and shown. */

import { batch, computed, type ReadonlySignal, type Signal, signal } from '@preact/signals';
import { skipBlank } from '../../../src/wire/sql-tokenizer.ts';
import type {
  Ask,
  CheckView,
  EventView,
  Input,
  MessageView,
  News,
  ReadLevel,
  Run,
  TimedInput,
} from '../sim/protocol.ts';
import type { Scenario } from '../sim/scenarios.ts';
import { History, type Moment } from './history.ts';
import { type LinkedRun, LONGEST_RUN_MS, OTHER_VERSION, readLink } from './link.ts';

/** A run that starts by itself has this seed. */
const FIRST_SEED = '4711';

/** What was recorded. */
export const history: History = new History();
/** Where the run has got to, virtual milliseconds. */
export const now: Signal<number> = signal(0);
/** The moment that is shown. */
export const at: Signal<number> = signal(0);
/** Whether the newest moment is shown. */
export const live: Signal<boolean> = signal(true);
/** Whether time passes. */
export const playing: Signal<boolean> = signal(false);
/** Time was stopped, and the worker has not yet told at which moment. */
export const isStopping: Signal<boolean> = signal(false);
export const rate: Signal<number> = signal(1);
export const moment: Signal<Moment | null> = signal(null);
export const events: Signal<readonly EventView[]> = signal([]);
/** Grows when an answer came. */
export const answersVersion: Signal<number> = signal(0);
export const checks: Signal<readonly CheckView[]> = signal([]);
export const inputs: Signal<readonly TimedInput[]> = signal([]);
/** Whether the run has a lock and a live query, now or later. */
export const hasBilling: ReadonlySignal<boolean> = computed(() =>
  inputs.value.some(({ input }) => input.type === 'billing'),
);
export const seed: Signal<string> = signal(FIRST_SEED);
export const load: Signal<number> = signal(0);
export const chaos: Signal<boolean> = signal(false);
/** The node whose menu is open; 0 for none. */
export const selected: Signal<number> = signal(0);
/** The panels beside the ring. */
export type Tab = 'billing' | 'log' | 'sql' | 'events';
/** Which of them a narrow screen shows. */
export const tab: Signal<Tab> = signal('log');
/** The message whose menu is open; null for none. */
export const picked: Signal<MessageView | null> = signal(null);
/** Numbers of the nodes there are: changes when one is added, not with each moment. */
export const nodeIds: ReadonlySignal<readonly number[]> = computed(() => {
  const count = moment.value?.nodes.length ?? 0;
  return idsOf(count);
});
export const sqlNode: Signal<number> = signal(3);
export const sqlLevel: Signal<ReadLevel> = signal('linearizable');
export const sqlText: Signal<string> = signal('SELECT * FROM notes ORDER BY id DESC');
/** Tables of the newest moment and their columns. */
export const schema: Signal<Record<string, string[]>> = signal({});
/** The scenario that plays, null when none does. */
export const scenario: Signal<Scenario | null> = signal(null);
/** A sentence about what the page itself did. */
export const notice: Signal<string> = signal('');
export const failure: Signal<string> = signal('');
/** How far a run that is executed again has got, of 1; null when none is. */
export const progress: Signal<number | null> = signal(null);
export const bootMs: Signal<number | null> = signal(null);
/** The last place where the run was forked, null when it never was. */
export const forkedAt: Signal<number | null> = signal(null);
/** The leader at the moment shown, 0 when there is none. */
export const leader: ReadonlySignal<number> = computed(() => {
  const leaders = (moment.value?.nodes ?? []).filter(
    (node) => node.role === 'leader' && node.state === 'running',
  );
  leaders.sort((a, b) => b.term - a.term);
  return leaders[0]?.id ?? 0;
});

let worker: Worker | null = null;
/** Another run was asked for: what the worker says of the one before is no news. */
let awaited = false;
/** What is drawn between two pictures. */
let shownAt = 0;
let drawnAt = 0;

const idLists = new Map<number, readonly number[]>();

/** The same list for the same count, so that who shows it is not drawn anew. */
function idsOf(count: number): readonly number[] {
  const known = idLists.get(count) ?? Array.from({ length: count }, (_, i) => i + 1);
  idLists.set(count, known);
  return known;
}

function ask(message: Ask): void {
  worker?.postMessage(message);
}

/** Loads engine and worker and starts the run, the link's if the address has one. */
export async function begin(): Promise<void> {
  worker = new Worker('./worker.js', { type: 'module' });
  worker.onmessage = ({ data }: MessageEvent<News>) => hear(data);
  worker.onerror = (event) => {
    failure.value = event.message || 'the worker could not be loaded';
  };
  try {
    const [sqlite, trampolines, link] = await Promise.all([
      compile('./sqlite3-hot.wasm'),
      compile('./trampolines.wasm'),
      linkedRun(),
    ]);
    const run: Run = link?.run ?? { seed: FIRST_SEED, inputs: [] };
    const until = link?.at ?? null;
    ask({ type: 'start', run, until, sqlite, trampolines });
    addEventListener('hashchange', () => void follow());
    document.addEventListener('visibilitychange', stopWhenHidden);
  } catch (error) {
    failure.value = `The database could not be loaded: ${(error as Error).message}`;
  }
}

let stoppedHidden = false;

/** Time stops while nobody looks: a page left open over night would record all of it. */
function stopWhenHidden(): void {
  if (document.hidden && playing.peek()) {
    stoppedHidden = true;
    setPlaying(false);
  } else if (!document.hidden && stoppedHidden) {
    stoppedHidden = false;
    if (live.peek()) setPlaying(true);
  }
}

/** The run that the address carries; null when it has none, or none that can be read. */
async function linkedRun(): Promise<LinkedRun | null> {
  try {
    const link = await readLink(location.hash);
    if (link !== null)
      notice.value = 'This run was loaded from the link. Press Play to continue it.';
    return link;
  } catch (error) {
    const { message } = error as Error;
    const what = message === OTHER_VERSION ? message : 'it is damaged or incomplete';
    notice.value = `The link cannot be loaded: ${what}. A new run was started.`;
    return null;
  }
}

/** A link was pasted into the address of the page that is open. */
async function follow(): Promise<void> {
  const link = await linkedRun();
  if (link === null) return;
  const { value } = notice;
  restart(link.run, link.at);
  notice.value = value;
}

async function compile(url: string): Promise<WebAssembly.Module> {
  const answer = await fetch(url);
  if (!answer.ok) throw new Error(`${url} returned ${answer.status}`);
  return WebAssembly.compile(await answer.arrayBuffer());
}

function hear(news: News): void {
  progress.value = news.type === 'progress' ? news.at / Math.max(1, news.goal) : null;
  switch (news.type) {
    case 'progress':
      break;
    case 'started':
      awaited = false;
      seed.value = news.seed;
      bootMs.value = news.bootMs;
      break;
    case 'forked':
      history.cut(news.at);
      forkedAt.value = news.at;
      notice.value = `The run continues from ${seconds(news.at)}; it was replayed in ${Math.round(news.tookMs)} ms.`;
      break;
    case 'export':
      download(news.name, new Blob([news.bytes], { type: 'application/vnd.sqlite3' }));
      break;
    case 'failed':
      failure.value = news.message;
      break;
    case 'news':
      if (!awaited) take(news);
  }
}

function take(news: Extract<News, { type: 'news' }>): void {
  history.add(news);
  batch(() => {
    now.value = news.now;
    // News that were sent before the worker heard of the stop change nothing about it.
    if (!news.playing) isStopping.value = false;
    playing.value = news.playing && !isStopping.value;
    load.value = news.load;
    chaos.value = news.chaos;
    if (news.events.length > 0 || history.events.length < events.value.length) {
      events.value = history.events.slice();
    }
    if (news.answers.length > 0) answersVersion.value++;
    if (news.checks !== null) checks.value = news.checks;
    if (news.schema !== null) schema.value = news.schema;
    if (news.inputs !== null) inputs.value = news.inputs;
    if (live.value && !news.playing) show(news.now);
    if (moment.value === null) show(news.now);
  });
  if (news.playing && news.now >= LONGEST_RUN_MS) {
    setPlaying(false);
    notice.value =
      'The recording has reached its limit of one hour. Continue from an earlier moment, or start a new run.';
  }
}

function show(time: number): void {
  shownAt = time;
  at.value = time;
  const next = history.moment(time);
  if (next !== moment.value) moment.value = next;
}

/** What is shown at this very frame of the screen: passes smoothly between the pictures. */
export function drawTime(realMs: number): number {
  const passed = Math.min(100, realMs - drawnAt);
  drawnAt = realMs;
  if (live.value && playing.value) {
    const next = Math.max(now.value - 100 * Math.max(1, rate.value), shownAt + passed * rate.value);
    show(Math.min(now.value, next));
  }
  return shownAt;
}

/** Does something to the cluster, at the moment that is shown. */
export function act(input: Input): void {
  const moment = live.value ? Number.MAX_SAFE_INTEGER : Math.floor(shownAt);
  const past = !live.value;
  notice.value = inputs.value.some((one) => one.at > shownAt && one.at > now.value)
    ? 'You took over: the rest of the scenario is skipped.'
    : '';
  ask({ type: 'act', at: moment, input });
  live.value = true;
  if (past) setPlaying(true);
}

export function setPlaying(on: boolean): void {
  if (on) picked.value = null;
  if (on && !live.value) {
    live.value = true;
    show(now.value);
  }
  playing.value = on;
  isStopping.value = !on;
  ask({ type: 'play', on });
}

export function setRate(value: number): void {
  rate.value = value;
  ask({ type: 'rate', rate: value });
}

export function step(): void {
  if (live.value) {
    playing.value = false;
    isStopping.value = true;
    ask({ type: 'step' });
    return;
  }
  const next = history.moments.find((one) => one.at > shownAt);
  if (next) scrub(next.at);
}

/** Shows a moment of the past; time stops. */
export function scrub(time: number): void {
  if (playing.value) {
    isStopping.value = true;
    ask({ type: 'play', on: false });
  }
  ask({ type: 'look', at: time });
  batch(() => {
    playing.value = false;
    live.value = time >= now.value;
    show(Math.max(0, Math.min(time, now.value)));
  });
}

/** Stops time at the moment that is shown, and opens the menu of a message. */
export function pick(message: MessageView): void {
  scrub(shownAt);
  picked.value = message;
}

/** Starts another run. */
export function restart(run: Run, until: number | null = null): void {
  history.clear();
  batch(() => {
    failure.value = '';
    moment.value = null;
    events.value = [];
    forkedAt.value = null;
    scenario.value = null;
    picked.value = null;
    answersVersion.value++;
    live.value = true;
    isStopping.value = false;
    notice.value = '';
  });
  shownAt = 0;
  awaited = true;
  ask({ type: 'restart', run, until });
}

export function runSql(): void {
  if (skipBlank(sqlText.value, 0, true) === sqlText.value.length) {
    notice.value = 'There is no statement to run: enter one, or choose an example.';
    return;
  }
  act({ type: 'sql', node: sqlNode.value, sql: sqlText.value, level: sqlLevel.value });
  if (!playing.value) setPlaying(true);
}

export function exportDatabase(node: number): void {
  ask({ type: 'export', node });
}

/** Saves a file. */
export function download(name: string, blob: Blob): void {
  const link = document.createElement('a');
  link.href = URL.createObjectURL(blob);
  link.download = name;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 10_000);
}

/** Virtual time as people read it. */
export function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(2)} s`;
}
