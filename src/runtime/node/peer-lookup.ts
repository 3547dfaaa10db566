/**
 * Resolves the host names of peers. A lookup needs the runtime's thread pool and cannot be cancelled, so each name has
 * one at a time, and a dial uses the previous result if it is slow.
 */
import dns, { type LookupOptions } from 'node:dns';
import type { LookupFunction } from 'node:net';

const SLOW_MS = 250;
const MAX_NAMES = 1024;
/** Older dials have timed out long ago. */
const MAX_WAITING = 64;

type Callback = Parameters<LookupFunction>[2];

interface Name {
  /** The last successful result. */
  known: Parameters<Callback> | null;
  /** Null unless a lookup is running. */
  waiting: Set<Callback> | null;
}

const names = new Map<string, Name>();

/** For the `lookup` option of a socket. */
export function lookUpPeer(host: string, options: LookupOptions, callback: Callback): void {
  const key = JSON.stringify([host, options]);
  const name = names.get(key) ?? { known: null, waiting: null };
  names.set(key, name);
  if (names.size > MAX_NAMES) names.delete(names.keys().next().value!);
  const waiting = name.waiting ?? new Set();
  waiting.add(callback);
  if (waiting.size > MAX_WAITING) waiting.delete(waiting.values().next().value!);
  setTimeout(() => {
    if (name.known !== null && waiting.delete(callback)) callback(...name.known);
  }, SLOW_MS).unref();
  if (name.waiting !== null) return;
  name.waiting = waiting;
  dns.lookup(host, options, (...result) => {
    name.waiting = null;
    if (!result[0]) name.known = result;
    for (const done of waiting) done(...result);
    waiting.clear();
  });
}
