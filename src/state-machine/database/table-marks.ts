/**
 * The log index of each table's last change, which transaction guards are compared with. Names are
 * lower case.
 */
import { VersionedMap } from '../../storage/versioned-map.ts';
import { QuorliteError } from '../../util/error.ts';
import { ByteReader, ByteWriter } from '../../wire/bytes.ts';
import type { LogIndex } from '../../wire/entry.ts';
import type { FrozenModule, ModuleMark, SectionPair, StateModule } from '../state-module.ts';

/** Version of the encoding. */
const TABLE_VERSION = 1;
/** Key of the last schema change, which counts as a change of every table. */
const SCHEMA = '';

export class TableMarks implements StateModule {
  readonly section = 'tables';
  readonly #map = new VersionedMap<string, LogIndex>();
  /** Undo log of the current entry. */
  #before: (readonly [name: string, index: LogIndex | undefined])[] = [];

  /** Begins an entry. */
  begin(): void {
    if (this.#before.length > 0) this.#before = [];
  }

  /** Undoes the marks of the current entry. */
  revert(): void {
    for (const [name, index] of this.#before) {
      if (index === undefined) this.#map.delete(name);
      else this.#map.set(name, index);
    }
    this.#before = [];
  }

  /** `tables` are lower-case names. */
  changed(tables: readonly string[], index: LogIndex): void {
    for (let i = 0; i < tables.length; i++) {
      const name = tables[i]!;
      const before = this.#map.get(name);
      if (before === index) continue;
      this.#before.push([name, before]);
      this.#map.set(name, index);
    }
  }

  /** Marks a change of the schema or the statistics. */
  schemaChanged(index: LogIndex): void {
    this.changed([SCHEMA], index);
  }

  /** Index of the last entry that changed the schema; 0 when none has. */
  get schemaChangedAt(): LogIndex {
    return this.#map.get(SCHEMA) ?? 0;
  }

  /** Index of the last entry that may have changed `table`; 0 when none has. */
  changedAt(table: string): LogIndex {
    const own = this.#map.get(table.toLowerCase()) ?? 0;
    return Math.max(own, this.schemaChangedAt);
  }

  all(): [name: string, index: LogIndex][] {
    return [...this.#map.entries()];
  }

  changedIn(index: LogIndex): string[] {
    return this.all().flatMap(([name, changedAt]) => (changedAt === index ? [name] : []));
  }

  restore(pairs: Iterable<SectionPair>): void {
    for (const [key, value] of pairs) {
      const input = new ByteReader(value);
      const version = input.u8();
      if (version !== TABLE_VERSION) {
        throw new QuorliteError(
          'CORRUPT',
          `a table mark has the unknown format version ${version}`,
        );
      }
      this.#map.set(new ByteReader(key).wholeText(), input.uint());
    }
  }

  freeze(): FrozenModule {
    const fork = this.#map.fork();
    return {
      mark: fork.mark,
      *changes(since: ModuleMark | null) {
        for (const name of since === null ? fork.keys() : fork.dirtySince(since)) {
          const index = fork.get(name);
          yield [encodeName(name), index === undefined ? null : encodeIndex(index)];
        }
      },
      release: () => fork.release(),
    };
  }

  dirtySince(mark: ModuleMark | null): number {
    return mark === null ? this.#map.size : this.#map.dirtyCount(mark);
  }

  forget(mark: ModuleMark): void {
    this.#map.forget(mark);
  }
}

function encodeName(name: string): Uint8Array {
  const out = new ByteWriter(32);
  out.text(name);
  return out.take();
}

function encodeIndex(index: LogIndex): Uint8Array {
  const out = new ByteWriter(10);
  out.u8(TABLE_VERSION);
  out.uint(index);
  return out.take();
}
