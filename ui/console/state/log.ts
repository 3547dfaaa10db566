/**
 * How many entries the log view shows, and how often it asks for new ones: the newest, following, or a part from an
 * index on.
 */

import { effect, type Signal, signal } from '@preact/signals';
import type { LogAnswer, Problem } from '../logic/api-types.ts';
import { isOffered } from './rights.ts';
import { route } from './route.ts';
import { get, problemIn, signedIn } from './session.ts';

/** Entries that are shown at a time. */
export const SHOWN = 50;
const FOLLOW_MS = 1000;

/** What is shown; null before the first answer. */
export const entries: Signal<LogAnswer | null> = signal(null);
/** First index that is shown; null: the newest ones, which are followed. */
export const from: Signal<number | null> = signal(null);
/** Whether values of parameters are shown. */
export const values: Signal<boolean> = signal(false);
/** Why it could not be read. */
export const logProblem: Signal<Problem | null> = signal(null);

let turnNumber = 0;
let timer: ReturnType<typeof setTimeout> | null = null;

async function read(): Promise<void> {
  const turn = ++turnNumber;
  if (timer !== null) clearTimeout(timer);
  timer = null;
  const query = new URLSearchParams({ limit: String(SHOWN) });
  if (from.peek() !== null) query.set('from', String(from.peek()));
  if (values.peek()) query.set('values', 'true');
  try {
    const answer = await get<LogAnswer>(`v1/log?${query}`);
    if (turn !== turnNumber) return;
    if (!same(entries.peek(), answer)) entries.value = answer;
    logProblem.value = null;
  } catch (error) {
    if (turn === turnNumber) logProblem.value = problemIn(error);
  }
  if (turn === turnNumber && looking()) timer = setTimeout(() => void read(), FOLLOW_MS);
}

/** What is committed and applied may change after an entry came. */
function same(one: LogAnswer | null, other: LogAnswer): boolean {
  return (
    one !== null &&
    one.last === other.last &&
    one.commit === other.commit &&
    one.applied === other.applied &&
    one.entries[0]?.index === other.entries[0]?.index &&
    one.entries.at(-1)?.index === other.entries.at(-1)?.index
  );
}

function looking(): boolean {
  return route.peek().view === 'log' && isOffered('log') && !document.hidden;
}

effect(() => {
  // Read again whenever one of these changes.
  void [route.value.view, signedIn.value, from.value];
  if (values.value) entries.value = null;
  if (looking()) void read();
});
document.addEventListener('visibilitychange', () => {
  if (looking()) void read();
});
signedIn.subscribe((yes) => {
  if (yes) return;
  entries.value = null;
  values.value = false;
});
