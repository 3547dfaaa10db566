/** Vector data sets that are equal on every runtime, and a database to search them in. */
import type { Engine, Reader, SqlValue, Writer } from '../../wasm/engine.ts';
import { createMemoryPageStore } from '../../wasm/page-store/memory.ts';
import type { PageStore } from '../../wasm/page-store.ts';
import { all, CommandHost, command, generator, limits } from './conformance/engine-support.ts';

export const DATA_SETS = ['normal', 'positive', 'offset', 'clusters', 'copies', 'sparse'] as const;
export type DataSet = (typeof DATA_SETS)[number];

/**
 * Arguments to append in `libsql_vector_idx` when libSQL is the oracle. Its graph search starts at a
 * random row and can miss neighbours. These options keep every edge, so it is exact up to 64 rows.
 */
export const EXACT_GRAPH = ", 'alpha=1000000', 'max_neighbors=64'";

/** Returns a source of vectors. It avoids `Math.log` and `Math.cos`, which differ between runtimes. */
export function vectorSource(set: DataSet, dimensions: number, seed = 1): () => Float32Array {
  const random = generator(seed);
  const uniform = (): number => random(2 ** 30) / 2 ** 30;
  const normal = (): number => 2 * (uniform() + uniform() + uniform()) - 3;
  const vector = (component: (i: number) => number): Float32Array =>
    new Float32Array(dimensions).map((_, i) => component(i));
  const centres = Array.from({ length: 20 }, () => vector(normal));
  return () => {
    const centre = centres[random(centres.length)]!;
    if (set === 'normal') return vector(normal);
    if (set === 'positive') return vector(uniform);
    if (set === 'offset') return vector(() => 50 + normal());
    if (set === 'sparse') return vector((i) => (i === 0 || random(16) === 0 ? uniform() : 0));
    return vector((i) => centre[i]! + normal() * (set === 'clusters' ? 0.3 : 0.003));
  };
}

export function blobOf(values: ArrayLike<number>): Uint8Array {
  return new Uint8Array(Float32Array.from(values).buffer);
}

/** A writer and a reader at feature level 3. */
export class VectorDatabase {
  readonly store: PageStore = createMemoryPageStore({ maxBytes: 2 ** 32 });
  readonly host: CommandHost = new CommandHost();
  readonly writer: Writer;
  readonly reader: Reader;

  constructor(engine: Engine) {
    this.writer = engine.openWriter(this.store, this.host, limits());
    this.writer.featureLevel = 3;
    this.write('PRAGMA user_version = 1');
    this.reader = engine.openReaders(this.store, this.host, limits()).openReader();
  }

  write(sql: string, ...params: SqlValue[]): SqlValue[][] {
    return command(this.writer, () => all(this.writer, sql, params));
  }

  read(sql: string, ...params: SqlValue[]): SqlValue[][] {
    return all(this.reader, sql, params);
  }

  /** Runs `sql` in one transaction for `count` vectors. Its parameters are a number from 1 and the vector. */
  fill(sql: string, count: number, next: () => ArrayLike<number>): void {
    this.writer.exec('BEGIN');
    for (let i = 1; i <= count; i++) this.write(sql, i, blobOf(next()));
    this.writer.exec('COMMIT');
  }
}
