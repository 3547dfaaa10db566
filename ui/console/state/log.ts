/** The log view's state: follows the newest entries, or shows a range from a given index. */

import { effect, type Signal, signal } from '@preact/signals';
import type { LogResponse, Problem } from '../logic/api-types.ts';
import { isOffered } from './rights.ts';
import { route } from './route.ts';
import { get, problemIn, signedIn } from './session.ts';

/** Entries per result page. */
export const SHOWN = 50;
const FOLLOW_MS = 1000;

export const entries: Signal<LogResponse | null> = signal(null);
/** The first index shown, or null to follow the newest entries. */
export const from: Signal<number | null> = signal(null);
/** Whether parameter values are shown. */
export const values: Signal<boolean> = signal(false);
export const logProblem: Signal<Problem | null> = signal(null);

let latestRequest = 0;
let timer: ReturnType<typeof setTimeout> | null = null;

async function read(): Promise<void> {
  const request = ++latestRequest;
  if (timer !== null) clearTimeout(timer);
  timer = null;
  const query = new URLSearchParams({ limit: String(SHOWN) });
  if (from.peek() !== null) query.set('from', String(from.peek()));
  if (values.peek()) query.set('values', 'true');
  try {
    const response = await get<LogResponse>(`v1/log?${query}`);
    if (request !== latestRequest) return;
    if (!same(entries.peek(), response)) entries.value = response;
    logProblem.value = null;
  } catch (error) {
    if (request === latestRequest) logProblem.value = problemIn(error);
  }
  if (request === latestRequest && isVisible()) timer = setTimeout(() => void read(), FOLLOW_MS);
}

/** Also compares the commit and applied indexes, which change without new entries. */
function same(one: LogResponse | null, other: LogResponse): boolean {
  return (
    one !== null &&
    one.last === other.last &&
    one.commit === other.commit &&
    one.applied === other.applied &&
    one.entries[0]?.index === other.entries[0]?.index &&
    one.entries.at(-1)?.index === other.entries.at(-1)?.index
  );
}

function isVisible(): boolean {
  return route.peek().view === 'log' && isOffered('log') && !document.hidden;
}

effect(() => {
  // Subscribe to these signals.
  void [route.value.view, signedIn.value, from.value];
  if (values.value) entries.value = null;
  if (isVisible()) void read();
});
document.addEventListener('visibilitychange', () => {
  if (isVisible()) void read();
});
signedIn.subscribe((yes) => {
  if (yes) return;
  entries.value = null;
  values.value = false;
});
