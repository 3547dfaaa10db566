/** What a module with operations in the log is made of: the shape of its records, and what each operation does. */
import type { ByteReader } from '../wire/bytes.ts';
import type { LogIndex } from '../wire/entry.ts';
import type { Steps } from '../wire/long-result.ts';
import type { ModuleOperation } from '../wire/module-operation.ts';
import type { StatementResult } from '../wire/result.ts';
import type { BoundValue } from '../wire/value.ts';
import type { ModuleRecords, RecordShape } from './module-records.ts';
import type { ClusterSettings } from './settings.ts';
import type { ModuleState } from './state-module.ts';

/** When and how an operation of a module runs. */
export interface Moment {
  /** Of the entry; for reads, of the last one that is applied. */
  readonly index: LogIndex;
  /** Replicated milliseconds. */
  readonly elapsed: number;
  /** What the leader's calendar said at `elapsed`, milliseconds since 1970. */
  readonly wall?: number;
  readonly settings: ClusterSettings;
  /** It is a part of a transaction: what it cannot do is an error, so that the other parts do not happen either. */
  readonly strict: boolean;
}

/** What an operation answers. */
export interface ModuleAnswer extends StatementResult {
  /**
   * Of a read that has nothing to tell yet: it may wait for so many milliseconds, during which it runs again whenever records of
   * the module have changed.
   */
  readonly waitMs?: number | undefined;
  /** The only record whose change it waits for; absent: any. */
  readonly waitsFor?: string | undefined;
  /** Whether such a change is worth another run; absent: any is. */
  readonly isOver?: (() => boolean) | undefined;
  /** Of a long list: the steps that lead to its real answer. */
  readonly scan?: Steps<StatementResult>;
}

/**
 * An operation, given its arguments: it throws `BAD_REQUEST` for those that make no sense. What it returns runs it, and must
 * come to the same result on every replica.
 */
export type Operate<V> = (
  args: readonly BoundValue[],
) => (records: Pick<ModuleRecords<V>, 'get' | 'set' | 'size' | 'list'>, at: Moment) => ModuleAnswer;

/** A module whose operations stand in the log (`src/modules`). */
export interface ActingModule<V> extends RecordShape<V> {
  /** Its records hold secrets: observers do not get them, so they count in no hash, and its operations stand in no transaction. */
  readonly isSecret?: boolean | undefined;
  /** By their names. */
  readonly operations: { readonly [name: string]: Operate<V> };
}

/** A module that holds so much that records, which are objects in a map, would be too slow. */
export interface StoreModule<S extends ModuleState> {
  readonly section: string;
  readonly isSecret?: false;
  open(): S;
  /** Reads what stands behind the code of an operation; undefined leaves that to `readParams`. */
  readArguments(input: ByteReader, operation: ModuleOperation): BoundValue[] | undefined;
  /** By their names; like `Operate`. */
  readonly operations: {
    readonly [name: string]: (
      args: readonly BoundValue[],
    ) => (state: S, at: Moment) => ModuleAnswer;
  };
}

/** A module of either kind, whatever it holds. */
export type AnyModule = ActingModule<unknown> | StoreModule<ModuleState>;
