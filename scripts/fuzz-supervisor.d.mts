/** Types of `fuzz-supervisor.mjs`. */

/** What a round has found. `shallow`: its mutated inputs were all refused, or all accepted. */
export interface Finding {
  readonly kind: 'crash' | 'hang' | 'memory' | 'wrong' | 'shallow';
  readonly message: string;
  readonly trial?: number;
  readonly input?: string;
}

/** The trials of one target and one seed: valid inputs, and mutated ones that were accepted or refused. */
export interface Round {
  readonly intact: number;
  readonly accepted: number;
  readonly refused: number;
  readonly finding: Finding | null;
}

/** Runs rounds, one at a time. */
export interface Supervisor {
  readonly targets: readonly string[];
  run(name: string, seed: number): Promise<Round>;
  close(): Promise<void>;
}

export function openSupervisor(options?: {
  readonly entry?: string;
  readonly heapMb?: number;
  /** How long a trial of the target may take. */
  readonly hangMs?: (name: string) => number;
}): Promise<Supervisor>;

export function describeFinding(name: string, seed: number, finding: Finding): string;
