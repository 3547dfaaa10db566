/** Structured output for `figures.mjs`, which names a file of JSON lines in `BENCH_RECORDS`. */
import { appendFileSync } from 'node:fs';

const file = process.env.BENCH_RECORDS;

export function record(name, values) {
  if (file) appendFileSync(file, `${JSON.stringify([name, values])}\n`);
}

/** Fails a script that runs alone. For `figures.mjs`, a slow result is a figure like any other. */
export function missedGoal() {
  if (!file) process.exitCode = 1;
}
