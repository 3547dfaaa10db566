/** Runs Porcupine, a linearizability checker in Go, on a history of registers. */
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import type { Operation } from './registers.ts';

const JUDGE = fileURLToPath(new URL('porcupine', import.meta.url));

/** A line for each key: the key, its operations, and `Ok`, `Illegal` or `Unknown`. */
export function judge(history: readonly Operation[]): string[] {
  const { error, status, stdout, stderr } = spawnSync('go', ['run', '.'], {
    cwd: JUDGE,
    input: JSON.stringify(history),
    encoding: 'utf8',
  });
  if (error !== undefined || status !== 0) throw error ?? new Error(`the judge failed: ${stderr}`);
  return stdout.trim().split('\n');
}
