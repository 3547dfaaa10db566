/** Prints the progress of a restore or verification to standard error. */

import type { Client } from '../../../client/contract.ts';
import type { RunningStatement } from '../../../node/statements-contract.ts';
import { oneLine } from '../../../util/control-characters.ts';
import type { Output } from '../output.ts';

const PROGRESS_MS = 2000;

/** Prints the phase at intervals, also while it stays the same, as during the replay of one long write. */
export async function withProgress<T>(
  output: Output,
  phase: () => string | Promise<string>,
  work: Promise<T>,
): Promise<T> {
  if (output.json) return work;
  const startedAt = performance.now();
  let isOver = false;
  let timer = setTimeout(print, PROGRESS_MS);
  async function print(): Promise<void> {
    const text = await phase();
    if (isOver) return;
    output.note(`${Math.round((performance.now() - startedAt) / 1000)} s: ${oneLine(text)}`);
    timer = setTimeout(print, PROGRESS_MS);
  }
  try {
    return await work;
  } finally {
    isOver = true;
    clearTimeout(timer);
  }
}

/** Takes the phase of a request that has just been sent from the cluster's list of statements. */
export function withClusterProgress<T>(
  output: Output,
  client: Client,
  kind: RunningStatement['kind'],
  work: Promise<T>,
): Promise<T> {
  const startedAt = performance.now();
  async function phase(): Promise<string> {
    const list = await client.statements.list({ timeoutMs: PROGRESS_MS }).catch(() => null);
    // Older work of this kind, on another node, belongs to another caller.
    const maxAgeMs = performance.now() - startedAt + 1;
    const own = list?.statements.find((one) => one.kind === kind && one.ageMs <= maxAgeMs);
    return own?.phase ?? 'waiting for the cluster';
  }
  return withProgress(output, phase, work);
}
