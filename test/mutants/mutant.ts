/** What a mutant is: a mistake in one line of the product, which the simulator has to find. */

/** Which of the simulator's runs concern a mutant. It spares time; seeds are never named. */
export interface Runs {
  readonly kind: 'core' | 'node';
  /** Those that a run draws from; default all. */
  readonly workloads?: readonly string[];
  /** The same. */
  readonly faults?: readonly string[];
}

/** A replacement that only the build of the proof makes. */
export interface Mutant {
  /** The mistake, in a few words. */
  readonly name: string;
  /** From the root of the repository. */
  readonly file: string;
  /** Stands in the file exactly once; for that it may reach into neighbouring lines, which stay as they are. */
  readonly find: string;
  readonly put: string;
  readonly runs: Runs;
}

/** Runs of bare consensus cores. */
export const CORES: Runs = { kind: 'core' };

/** The text of the mutant's file with the mistake in it. Throws unless there is exactly one place for it. */
export function mutate(source: string, { name, file, find, put }: Mutant): string {
  const parts = source.split(find);
  if (parts.length === 2) return parts.join(put);
  throw new Error(
    `mutant "${name}": ${JSON.stringify(find)} stands ${parts.length - 1} times in ${file}, not once; bring its entry in test/mutants/fields up to date`,
  );
}
