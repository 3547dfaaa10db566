/**
 * The state of a tab's page: three or five nodes, how often promised rows are checked, how fast a tab that keeps
 * writing writes.
 */
import { batch, computed, type ReadonlySignal, type Signal, signal } from '@preact/signals';
import { defaultStorage } from '../../../src/runtime/browser/storage/default-storage.ts';
import { removeBrowserStorage } from '../../../src/runtime/browser/storage/places.ts';
import { takeNumber, takenNumbers } from './numbers.ts';
import { forgetPromises, Promises } from './promises.ts';
import {
  type Answer,
  type Ask,
  majority,
  type News,
  numbersOf,
  type ReadLevel,
  type StorageKind,
  storageName,
  type TabEvent,
  type View,
} from './protocol.ts';

const parameters = new URLSearchParams(location.search);
/** Nodes of the cluster: 3, or 5. */
export const size: 3 | 5 = parameters.get('nodes') === '5' ? 5 : 3;
const EVENTS = 200;
const CHECK_MS = 500;
/** What a tab that keeps writing waits between two rows. */
const PAUSE_MS = 100;

/** Undefined while it is being taken; null for a client. */
export const number: Signal<number | null | undefined> = signal(undefined);
/** Numbers that tabs hold. */
export const taken: Signal<readonly number[]> = signal([]);
/** Why nothing can run in this browser, '' when it can. */
export const unable: Signal<string> = signal('');
export const storage: StorageKind = await chooseStorage();
export const view: Signal<View | null> = signal(null);
export const events: Signal<readonly TabEvent[]> = signal([]);
export const draft: Signal<string> = signal('');
/** What became of the newest row that this tab wrote. */
export const written: Signal<string> = signal('');
export const writeFailed: Signal<boolean> = signal(false);
export const writing: Signal<number> = signal(0);
export const keepsWriting: Signal<boolean> = signal(false);
export const promised: Signal<number> = signal(0);
/** The newest count of promised rows; null before the first. */
export const kept: Signal<{
  readonly of: number;
  readonly kept: number;
  readonly index: number;
} | null> = signal(null);
export const checkProblem: Signal<string> = signal('');
export const sqlText: Signal<string> = signal(
  'SELECT tab, count(*) AS notes FROM notes GROUP BY tab',
);
export const sqlLevel: Signal<ReadLevel> = signal('linearizable');
export const answer: Signal<Answer | null> = signal(null);
export const asking: Signal<boolean> = signal(false);
/** A sentence about what the page itself did. */
export const notice: Signal<string> = signal('');

/** Nodes that are here, this one included, as its node sees it. */
export const present: ReadonlySignal<readonly number[]> = computed(() => {
  const seen = view.value;
  if (seen === null) return [];
  if (seen.members.length === 0) return taken.value;
  return seen.members.filter(({ reachable }) => reachable).map(({ id }) => id);
});
/** Nodes that are missing. */
export const missing: ReadonlySignal<readonly number[]> = computed(() => {
  // A client's node speaks for itself; locks tell of tabs.
  const here = number.value === null ? taken.value : present.value;
  return numbersOf(size).filter((id) => !here.includes(id));
});
/** Whether there are enough of them. */
export const hasMajority: ReadonlySignal<boolean> = computed(
  () => size - missing.value.length >= majority(size),
);

let worker: Worker | null = null;
let promises: Promises | null = null;
let promisesOf = '';
/** Names the rows of this page. */
const writer = Array.from(crypto.getRandomValues(new Uint8Array(6)), (byte) =>
  byte.toString(16).padStart(2, '0'),
).join('');
let rows = 0;
let calls = 0;
let checking = 0;
const everybody: BroadcastChannel | null =
  typeof BroadcastChannel === 'function' ? new BroadcastChannel(`quorlite-tabs:${size}:all`) : null;

function ask(message: Ask): void {
  worker?.postMessage(message);
}

/** Private files where there are any; `?storage=indexeddb` asks for the other. */
async function chooseStorage(): Promise<StorageKind> {
  if (parameters.get('storage') === 'indexeddb') return 'indexeddb';
  return (await defaultStorage(`tabs-of-${size}`)).kind === 'opfs' ? 'opfs' : 'indexeddb';
}

/** Takes a number and starts what this tab is. */
export async function begin(): Promise<void> {
  unable.value = whyUnable();
  if (unable.value !== '') return;
  number.value = await takeNumber(size);
  worker = new Worker('./tabs-worker.js', { type: 'module', name: 'quorlite' });
  worker.onmessage = ({ data }: MessageEvent<News>) => hear(data);
  worker.onerror = (event) => {
    unable.value = `The worker of this tab failed: ${event.message || 'its script cannot be loaded'}.`;
  };
  ask({ type: 'start', place: { size, number: number.value, storage } });
  document.addEventListener('visibilitychange', tellVisible);
  tellVisible();
  if (everybody !== null) everybody.onmessage = () => void forget();
  void lookAtLocks();
  setInterval(() => void lookAtLocks(), 500);
  setInterval(check, CHECK_MS);
}

function whyUnable(): string {
  if (navigator.locks === undefined) {
    return isSecureContext
      ? 'This browser has no Web Locks, which the tabs use to assign node IDs.'
      : 'Web Locks and OPFS need a secure context. Open this page over HTTPS or from localhost.';
  }
  if (everybody === null)
    return 'This browser has no BroadcastChannel, which the tabs use to communicate.';
  if (typeof indexedDB === 'undefined' && storage !== 'opfs') {
    return 'This browser has neither OPFS nor IndexedDB, so a node cannot store data.';
  }
  return '';
}

function tellVisible(): void {
  ask({ type: 'visible', visible: document.visibilityState === 'visible' });
}

async function lookAtLocks(): Promise<void> {
  const found = await takenNumbers(size);
  if (found.join() !== taken.value.join()) taken.value = found;
}

function hear(news: News): void {
  switch (news.type) {
    case 'view':
      view.value = news.view;
      remember(news.view.clusterId);
      break;
    case 'event':
      events.value = [news.event, ...events.value].slice(0, EVENTS);
      break;
    case 'written':
      wrote(news);
      break;
    case 'refused':
      batch(() => {
        writing.value--;
        writeFailed.value = true;
        written.value = news.error;
        if (view.value?.phase !== 'running') keepsWriting.value = false;
      });
      again();
      break;
    case 'checked':
      checked(news);
      break;
    case 'answer':
      if (news.answer.call === calls) asking.value = false;
      answer.value = news.answer;
      break;
    case 'wiped':
      location.reload();
  }
}

function remember(clusterId: string): void {
  if (clusterId === '' || clusterId === promisesOf) return;
  promisesOf = clusterId;
  promises = new Promises(size, clusterId, writer);
  kept.value = null;
}

function wrote({ number, index, tookMs }: Extract<News, { type: 'written' }>): void {
  // Before anybody is told.
  promises?.add(number, index);
  batch(() => {
    writing.value--;
    writeFailed.value = false;
    written.value = `Committed at index ${index} in ${Math.max(1, Math.round(tookMs))} ms.`;
    promised.value = promises?.all().count ?? 0;
  });
  again();
}

/** Writes a row; the answer comes when a majority has it. */
export function write(text: string): void {
  writing.value++;
  ask({ type: 'write', writer, number: ++rows, text });
}

/** Starts or ends writing by itself, one row after the other. */
export function setKeepsWriting(on: boolean): void {
  keepsWriting.value = on;
  if (on && writing.value === 0) write(`automatic row ${rows + 1}`);
}

function again(): void {
  if (!keepsWriting.value || writing.value > 0) return;
  setTimeout(() => {
    if (keepsWriting.value && writing.value === 0) write(`automatic row ${rows + 1}`);
  }, PAUSE_MS);
}

/** Holds what was promised against the table. */
function check(): void {
  if (promises === null || checking > 0 || view.value === null) return;
  const { promised: all, count, index } = promises.all();
  promised.value = count;
  if (count === 0) return;
  const last = kept.value;
  if (last !== null && last.of === count && last.index >= view.value.applied) return;
  checking = count;
  ask({ type: 'check', promised: all, index });
}

function checked({ kept: found, index, problem }: Extract<News, { type: 'checked' }>): void {
  const of = checking;
  checking = 0;
  checkProblem.value = problem;
  if (problem === '') kept.value = { of, kept: found, index };
}

/** Runs the text of the SQL panel. */
export function runSql(): void {
  asking.value = true;
  ask({ type: 'sql', call: ++calls, sql: sqlText.value, level: sqlLevel.value });
}

export function stopNode(): void {
  ask({ type: 'stop' });
}

export function startNode(): void {
  ask({ type: 'start', place: { size, number: number.value ?? null, storage } });
}

/** Removes what this node keeps; it starts again as a new replica. */
export function wipeNode(): void {
  ask({ type: 'wipe', thenStay: false });
}

/** Loads the page again: a client takes the number that has become free. */
export function takeFreeNumber(): void {
  location.reload();
}

/** Closes this tab at once, without a farewell, like a crash. Browsers allow it to tabs that a page has opened. */
export function closeTab(): void {
  window.close();
  setTimeout(() => {
    notice.value =
      'The browser does not let the page close this tab. Close it yourself; no data is lost.';
  }, 300);
}

/** Wipes the storages of all nodes, in every tab. */
export function startOver(): void {
  everybody?.postMessage('start over');
  void forget();
}

async function forget(): Promise<void> {
  forgetPromises(size);
  promises = null;
  if (number.value === null || number.value === undefined) {
    setTimeout(() => location.reload(), 500);
    return;
  }
  // Numbers whose tabs are closed have nobody else to do it; the smallest number here sees to them.
  const held = await takenNumbers(size);
  if (held[0] === number.value) await removeAbandoned(held);
  ask({ type: 'wipe', thenStay: true });
}

async function removeAbandoned(held: readonly number[]): Promise<void> {
  for (const id of numbersOf(size)) {
    if (held.includes(id)) continue;
    for (const kind of ['opfs', 'indexeddb'] as const) {
      if (kind === 'opfs' && storage !== 'opfs') continue;
      await removeBrowserStorage({ kind, name: storageName(id, size) });
    }
  }
}
