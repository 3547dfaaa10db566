/** What a module of the state machine is: the owner of one section of the checkpoint. */
import type { ClusterSettings } from './settings.ts';

/** A pair of a checkpoint section. */
export type SectionPair = readonly [key: Uint8Array, value: Uint8Array];
/** A changed pair; null deletes. */
export type SectionChange = readonly [key: Uint8Array, value: Uint8Array | null];

/** A point in a module's history that changes can be counted from. */
export type ModuleMark = number;

/** A module's state as of a cut. Cutting is O(1); the pairs are encoded while they are iterated. */
export interface FrozenModule {
  /** Where the next delta starts. */
  readonly mark: ModuleMark;
  /** There never was anything in it, so that it has no section. */
  readonly isBare?: boolean | undefined;
  /** Pairs changed since `mark`, or all pairs for null. */
  changes(since: ModuleMark | null): Iterable<SectionChange>;
  release(): void;
}

/** A module. */
export interface StateModule {
  /** Name of its section, unique and stable. */
  readonly section: string;
  /** Takes over what a checkpoint holds; called once, on an empty module. Throws `CORRUPT` when it cannot be read. */
  restore(pairs: Iterable<SectionPair>): void;
  freeze(): FrozenModule;
  /** Changed pairs since `mark`, about. */
  dirtySince(mark: ModuleMark | null): number;
  /** Promises that changes since marks before `mark` are not asked for any more. */
  forget(mark: ModuleMark): void;
}

/** What a module holds, as the way of an entry sees it: `ModuleRecords`, unless the module has a store of its own. */
export interface ModuleState extends StateModule {
  /** Equal on replicas that hold the same. */
  readonly digest: number;
  readonly isEmpty: boolean;
  /** An entry begins at this moment of replicated time; `seed` is 32 bits of its randomness. */
  begin(now: number, seed: number): void;
  /** Its commands run (again): none has done anything. */
  restart(): void;
  /** A command ended; what it did stays only if it succeeded. */
  settle(ok: boolean): void;
  /** The entry has taken effect: readers see it from now on. */
  commit(settings: ClusterSettings): void;
  /** When it needs the next entry to let something go. */
  nextExpiry(settings: ClusterSettings): number;
  /** What metrics say, by their names. */
  stats(): { readonly [name: string]: number };
}
