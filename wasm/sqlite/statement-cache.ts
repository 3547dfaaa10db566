/** The compiled statements of a connection, by their SQL. */

import { STATEMENT_CACHE } from '../limits.ts';
import type { CompiledStatement } from './statement.ts';

interface Entry {
  readonly statement: CompiledStatement;
  usedAt: number;
}

/**
 * An LRU cache, bounded by count and by compilation memory. An evicted statement is finalized as soon as it is not running.
 * A counter gives the order, because moving an entry to the end of a Map makes V8 reallocate the table.
 */
export class StatementCache {
  readonly #entries = new Map<string, Entry>();
  #newest: CompiledStatement | null = null;
  #bytes = 0;
  #uses = 0;

  /** The statement for `sql` unless it is running; it becomes the most recently used. */
  take(sql: string): CompiledStatement | undefined {
    const newest = this.#newest;
    if (newest !== null && newest.sql === sql) return newest.running ? undefined : newest;
    const entry = this.#entries.get(sql);
    if (entry === undefined || entry.statement.running) return undefined;
    entry.usedAt = ++this.#uses;
    this.#newest = entry.statement;
    return entry.statement;
  }

  /** Replaces any statement with the same SQL, and evicts the oldest ones beyond the bounds. */
  put(statement: CompiledStatement): void {
    const before = this.#entries.get(statement.sql)?.statement;
    if (before === statement) return;
    if (before !== undefined) this.#drop(before);
    const added = { statement, usedAt: ++this.#uses };
    this.#entries.set(statement.sql, added);
    this.#bytes += statement.compileBytes;
    this.#newest = statement;
    while (!this.#isWithinBounds() && this.#entries.size > 1) {
      let oldest = added;
      for (const entry of this.#entries.values()) if (entry.usedAt < oldest.usedAt) oldest = entry;
      this.#drop(oldest.statement);
    }
  }

  /** Evicts statements that took more than `bytes` to compile. */
  dropLarge(bytes: number): void {
    if (this.#bytes > bytes) this.#dropFrom(bytes + 1);
  }

  clear(): void {
    if (this.#entries.size > 0) this.#dropFrom(-Infinity);
  }

  /** Drops the oldest first. The order shapes SQLite's heap, which must be the same as in earlier releases. */
  #dropFrom(bytes: number): void {
    const dropped = [...this.#entries.values()].filter((it) => it.statement.compileBytes >= bytes);
    for (const { statement } of dropped.sort((a, b) => a.usedAt - b.usedAt)) this.#drop(statement);
  }

  #isWithinBounds(): boolean {
    return this.#entries.size <= STATEMENT_CACHE.statements && this.#bytes <= STATEMENT_CACHE.bytes;
  }

  #drop(statement: CompiledStatement): void {
    this.#entries.delete(statement.sql);
    this.#bytes -= statement.compileBytes;
    if (this.#newest === statement) this.#newest = null;
    statement.retire();
  }
}
