/** Finds errors in the logs of nodes and devices that no fault explains. */
import { readFileSync } from 'node:fs';

/** A line at the level `error`, a stack trace, or a runtime's warning of a leak. */
const ERROR = /"level":"error"|^\s+at |MaxListenersExceededWarning/;
/** Each pattern names a cause that only its fault produces. */
const EXPLAINED: Readonly<Record<string, RegExp>> = {
  'full-disk': /ENOSPC|no space left|disk is full|needs [\d.]+ MB, [\d.]+ MB free/i,
  'read-only-disk': /EROFS|read-only file system/i,
  'rolled-back-volume': /restored from an old copy/,
  'backup-outage': /ENOTDIR|not a directory/i,
};
/** A paused process or a busy machine can cause this at any time, and latency is not judged. */
const SLOW = /disk does not respond/;

export class LoggedErrors {
  readonly unexplained: string[] = [];
  readonly #linesRead = new Map<string, number>();

  /** Reads the lines since the last call, during which `faults` were active. */
  read(files: readonly string[], faults: readonly string[]): void {
    const allowed = [SLOW, ...faults.flatMap((name) => EXPLAINED[name] ?? [])];
    for (const file of files) {
      const lines = readFileSync(file, 'utf8').split('\n').slice(0, -1);
      for (const line of lines.slice(this.#linesRead.get(file))) {
        if (!ERROR.test(line) || allowed.some((pattern) => pattern.test(line))) continue;
        this.unexplained.push(`${file}, after ${faults.at(-1) ?? 'the start'}: ${line}`);
      }
      this.#linesRead.set(file, lines.length);
    }
  }
}
