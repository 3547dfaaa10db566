/** Types of `fuzz-supervisor.mjs`. */

/** `shallow` means that the round's mutated inputs were all rejected or all accepted. */
export interface Finding {
  readonly kind: 'crash' | 'hang' | 'memory' | 'wrong' | 'shallow';
  readonly message: string;
  readonly trial?: number;
  readonly input?: string;
}

/**
 * The counts for one target and seed: valid inputs, and mutated inputs that were accepted or
 * rejected.
 */
export interface Round {
  readonly intact: number;
  readonly accepted: number;
  readonly refused: number;
  readonly finding: Finding | null;
}

/** Runs rounds serially. */
export interface Supervisor {
  readonly targets: readonly string[];
  run(name: string, seed: number): Promise<Round>;
  close(): Promise<void>;
}

export function openSupervisor(options?: {
  readonly entry?: string;
  readonly heapMb?: number;
  /** The timeout for one trial of a target. */
  readonly hangMs?: (name: string) => number;
}): Promise<Supervisor>;

export function describeFinding(name: string, seed: number, finding: Finding): string;
