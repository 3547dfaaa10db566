/** The seeds that have killed mutants, so that a campaign can resume. */
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import type { Verdict } from './hunter.ts';
import type { Mutant } from './mutant.ts';

interface Kill extends Omit<Verdict, 'mutant'> {
  readonly code: string | undefined;
}

export class Journal {
  readonly #path: string;
  readonly #code: string | undefined;
  readonly #kills: Record<string, Kill>;

  /** `code` is the hash of the working tree. Without it, every mutant runs again. */
  constructor(path: string, code: string | undefined) {
    this.#path = path;
    this.#code = code;
    this.#kills = existsSync(path) ? JSON.parse(readFileSync(path, 'utf8')) : {};
  }

  /** Returns the recorded kill on this code. Otherwise calls `hunt` with the seed of the last kill. */
  async verdictOf(mutant: Mutant, hunt: (seed?: number) => Promise<Verdict>): Promise<Verdict> {
    const known = this.#kills[mutant.name];
    if (known?.code !== undefined && known.code === this.#code) return { ...known, mutant };
    const verdict = await hunt(known?.death?.seed);
    const { seeds, death, unsound } = verdict;
    if (death === null || unsound.length > 0) return verdict;
    this.#kills[mutant.name] = { seeds, death, unsound, code: this.#code };
    writeFileSync(`${this.#path}.new`, JSON.stringify(this.#kills, null, 2));
    renameSync(`${this.#path}.new`, this.#path);
    return verdict;
  }
}
