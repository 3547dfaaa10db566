/**
 * Decides which DROP TABLE statements of an interactive transaction keep their child rows.
 *
 * Replicas have the whole transcript, so for them these are exactly the drops that a later rename makes part of a rebuild. The
 * leader's view must run a DROP TABLE before it knows what follows. It keeps the children provisionally, for as long as
 * the statements that follow cannot see rows. When a statement overturns a decision, the view runs the transaction again.
 */

import { RebuildFinder, tableChangeAt } from '../../sql/rebuilds.ts';
import { ByteReader } from '../../wire/bytes.ts';
import * as Since from '../../wire/since.ts';
import type { CommandContext } from '../database/executor.ts';
import { beginOfNext, endOfNext } from '../database/next-statement.ts';
import { firstTokens } from '../database/sql-text.ts';
import type { Sliced } from '../time-slicing.ts';
import { FLAG_SCRIPT, type StatementInputs } from './transcript.ts';

/** Together with a rename, the statements whose results do not depend on child rows. */
const SEES_NO_ROWS = /^(?:DROP|SAVEPOINT|RELEASE|ROLLBACK)$/;

/** Numbers the statement at offset `from` in the SQL of the step at `position`. */
export function statementKey(position: number, from: number): number {
  return position * 2 ** 28 + from;
}

/** The decisions for one transaction. Below feature level 3 no DROP TABLE keeps its children. */
export class DropPlan {
  readonly #finder = new RebuildFinder();
  readonly #provisional = new Set<number>();
  /** The decision that each DROP TABLE of a parent table ran with. */
  readonly #used = new Map<number, boolean>();

  /** Adds the next step, encoded in `bytes`. Returns whether it overturns the decision for a DROP TABLE that has run. */
  *add(
    context: CommandContext,
    { position, flags }: StatementInputs,
    bytes: Uint8Array,
  ): Sliced<boolean> {
    if (context.level < Since.safeRebuilds) return false;
    const { sql, tableChange } = context.texts.read(new ByteReader(bytes));
    const isIrrelevant = !(flags & FLAG_SCRIPT) && tableChange === null;
    if (isIrrelevant && this.#provisional.size === 0) return false;
    const affected: number[] = [];
    if (flags & FLAG_SCRIPT) {
      for (let from = yield* beginOfNext(context, sql, 0); from < sql.length;) {
        this.#addStatement(statementKey(position, from), sql, from, affected);
        from = yield* beginOfNext(context, sql, yield* endOfNext(context, sql, from));
        if (context.slicer.due()) yield;
      }
    } else this.#addStatement(statementKey(position, 0), sql, 0, affected);
    return affected.some((place) => this.#used.get(place) === !this.#keeps(place));
  }

  #addStatement(place: number, sql: string, from: number, affected: number[]): void {
    const change = tableChangeAt(sql, from);
    for (const drop of this.#finder.add(place, change)) affected.push(drop);
    if (change?.verb === 'drop') this.#provisional.add(place);
    if (this.#provisional.size === 0 || change?.verb === 'rename') return;
    if (SEES_NO_ROWS.test(firstTokens(sql, from, 1)[0] ?? '')) return;
    for (const drop of this.#provisional) affected.push(drop);
    this.#provisional.clear();
  }

  /** Marks the transcript as complete: a DROP TABLE that has no rename by now is an ordinary one. */
  finish(): void {
    this.#provisional.clear();
  }

  /** Whether the DROP TABLE at `place`, which is about to run, keeps its child rows. */
  decide(place: number): boolean {
    const keeps = this.#keeps(place);
    this.#used.set(place, keeps);
    return keeps;
  }

  #keeps(place: number): boolean {
    return this.#provisional.has(place) || this.#finder.renames.has(place);
  }
}
