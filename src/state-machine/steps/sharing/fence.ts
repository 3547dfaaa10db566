/**
 * The fence of one action: before and after its change, each row must belong to the action's group, or to its caller. The
 * pre-update hook also reports the rows of cascades and triggers, and those that REPLACE deletes.
 */

import type { Writer } from '../../../../wasm/engine.ts';
import { RowHook } from '../../../../wasm/sqlite/row-hook.ts';
import { foldCase } from '../../../sql/names.ts';
import { QuorliteError } from '../../../util/error.ts';
import { ByteWriter } from '../../../wire/bytes.ts';
import { writeValue } from '../../../wire/value.ts';
import type { Values } from './arguments.ts';
import { Growth } from './growth.ts';
import type { FencedTable, Rule, Rules } from './rules.ts';

const INTERNAL = /^(sqlite|quorlite)_/i;
const scratch = new ByteWriter();

export class Fence {
  /** Set by the first row outside the fence. The hook cannot fail its statement, so the caller must roll back. */
  violation: QuorliteError | null = null;
  readonly growth: Growth;
  readonly #hook: RowHook;
  readonly #values: Values;

  /** The action's statements must be compiled after this, and `close` must follow. */
  constructor(writer: Writer, rules: Rules, { unfenced }: Rule, values: Values) {
    const { tables, shadows } = rules;
    this.growth = new Growth(rules.counted);
    this.#values = values;
    this.#hook = RowHook.watch(writer, (name, hasBefore, hasAfter) => {
      this.growth.add(this.#hook, name, hasBefore, hasAfter);
      if (this.violation !== null || unfenced.includes(name)) return;
      const table = tables.get(name);
      if (table === undefined) {
        if (INTERNAL.test(name) || shadows.includes(foldCase(name))) return;
        // `Rules.check` refuses such an action, but the fence does not rely on that.
        this.violation = new QuorliteError(
          'NOT_READY',
          `the action changes ${name}, which is not in its unfenced tables`,
        );
      } else if (!this.#owns(table, hasBefore, hasAfter)) {
        this.violation = new QuorliteError(
          'FORBIDDEN',
          `the action changes a row of ${name} that does not belong to its ${table.owner}`,
        );
      }
    });
  }

  /** Compares encoded values, so that neither affinity nor collation makes two owners equal. */
  #owns(table: FencedTable, hasBefore: boolean, hasAfter: boolean): boolean {
    const owner = this.#values.get(table.owner);
    if (owner === undefined) return false;
    scratch.length = 0;
    writeValue(scratch, owner);
    const size = scratch.length;
    if (!this.#hook.writeRows(scratch, table, hasBefore, hasAfter)) return false;
    // Each value starts with its type and length, so the buffer repeats itself only if all are equal.
    const { bytes, length } = scratch;
    for (let at = size; at < length; at++) if (bytes[at] !== bytes[at - size]) return false;
    return true;
  }

  close(): void {
    this.#hook.unwatch();
  }
}
