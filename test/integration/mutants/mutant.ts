/** What a mutant is: a mistake in one line of the product, which the simulator has to find. */
import type { RunKind } from '../../../src/tools/simulator/result.ts';
import type { Swarm } from '../../../src/tools/simulator/swarm.ts';

/** Which of the simulator's runs concern a mutant. It spares time; seeds are never named. */
export interface Runs {
  readonly kind: RunKind;
  /** Those that a run draws from; default all. */
  readonly workloads?: readonly string[];
  /** The same. */
  readonly faults?: readonly string[];
  /** For the kind `availability`; default all. */
  readonly outages?: readonly string[];
  readonly probes?: readonly string[];
  /** Options without which the line does not matter, such as an upgrade. */
  readonly swarm?: Partial<Swarm>;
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

/** Checkpoints at which the log is soon gone, so that followers need snapshots. */
export const OFTEN: Swarm['checkpoint'] = { bytes: 1000, ms: 300 };
/** Checkpoints at which nearly all of a disk is log. */
export const RARELY: Swarm['checkpoint'] = { bytes: 8 * 1024 * 1024, ms: 60_000 };

/** Runs of whole nodes: three voters without an upgrade, backups, tokens, embedded clients, a wrong clock, an observer, slow links, encryption, priorities and read leases, unless `swarm` says otherwise. */
export function nodes({ swarm, ...narrowed }: Omit<Runs, 'kind'>): Runs {
  const plain = {
    voters: 3,
    upgrade: false,
    backups: false,
    access: 'open',
    observer: false,
    slowLinks: false,
    slowDisks: false,
    recovery: false,
    encryption: false,
    leaderPriorities: [],
    readLeaseMs: 0,
    embedded: 0,
    clockErrorMs: 0,
  } as const;
  return { kind: 'node', ...narrowed, swarm: { ...plain, ...swarm } };
}

/** The text of the mutant's file with the mistake in it. Throws unless there is exactly one place for it. */
export function mutate(source: string, { name, file, find, put }: Mutant): string {
  const parts = source.split(find);
  if (parts.length === 2) return parts.join(put);
  throw new Error(
    `mutant "${name}": ${JSON.stringify(find)} stands ${parts.length - 1} times in ${file}, not once; bring its entry in test/integration/mutants/fields up to date`,
  );
}
