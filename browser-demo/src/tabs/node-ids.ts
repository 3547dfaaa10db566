/**
 * Assigns node ids to tabs with Web Locks: the tab's previous id, or else the smallest free one.
 */
import { numbersOf } from './protocol.ts';

/** How long a reloaded tab waits for its previous page to release the lock. */
const RELOAD_WAIT_MS = 1500;

/** The id before the reload, or null for a new tab. */
export function numberBefore(size: number): number | null {
  try {
    const stored = Number(sessionStorage.getItem(keyOf(size)));
    return numbersOf(size).includes(stored) ? stored : null;
  } catch {
    return null;
  }
}

/** Claims an id for the lifetime of the page. Returns null if all ids are taken. */
export async function takeNumber(size: number): Promise<number | null> {
  const before = numberBefore(size);
  if (before !== null && (await hold(size, before, wasReloaded() ? RELOAD_WAIT_MS : 0)))
    return before;
  for (const number of numbersOf(size)) {
    if (!(await hold(size, number, 0))) continue;
    try {
      sessionStorage.setItem(keyOf(size), String(number));
    } catch {
      // After a reload, the tab may get a different id.
    }
    return number;
  }
  return null;
}

export async function takenNumbers(size: number): Promise<number[]> {
  const { held = [] } = await navigator.locks.query();
  const names = new Set(held.map(({ name }) => name));
  return numbersOf(size).filter((number) => names.has(lockOf(size, number)));
}

function keyOf(size: number): string {
  return `quorlite-tabs:${size}`;
}

function lockOf(size: number, number: number): string {
  return `quorlite-tabs:${size}:${number}`;
}

function wasReloaded(): boolean {
  const [entry] = performance.getEntriesByType('navigation') as PerformanceNavigationTiming[];
  return entry?.type !== 'navigate';
}

/** Holds the lock until the page closes. Resolves false if it is not free within `timeoutMs`. */
function hold(size: number, number: number, timeoutMs: number): Promise<boolean> {
  const options: LockOptions =
    timeoutMs > 0 ? { signal: AbortSignal.timeout(timeoutMs) } : { ifAvailable: true };
  return new Promise((resolve) => {
    navigator.locks
      .request(lockOf(size, number), options, (lock) => {
        resolve(lock !== null);
        // The promise never settles, so the lock is released with the page.
        return lock === null ? undefined : new Promise<void>(() => {});
      })
      .catch(() => resolve(false));
  });
}
