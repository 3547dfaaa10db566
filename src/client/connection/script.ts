/** Splits a script, and finds the statements in it that only work as one transaction. */

import { RebuildFinder, tableChangeAt } from '../../sql/rebuilds.ts';
import { splitStatements } from '../../sql/statements.ts';
import { TempTracker } from '../../sql/temp-statements.ts';
import { skipBlank } from '../../sql/tokenizer.ts';
import { pragmaAt } from '../../state-machine/database/pragmas.ts';
import { maintenanceOf } from '../../state-machine/database/sql-text.ts';
import { isControl, kindOf } from './statement-kind.ts';

export class Script {
  readonly statements: readonly string[];
  readonly #rebuilds = new RebuildFinder();

  constructor(sql: string) {
    const { statements, rest } = splitStatements(sql);
    this.statements = skipBlank(rest, 0, true) < rest.length ? [...statements, rest] : statements;
    for (const [at, one] of this.statements.entries()) this.#rebuilds.add(at, tableChangeAt(one));
  }

  /**
   * The statement at `from` and those that must commit with it: up to the rename of a rebuild, while a TEMP object
   * exists, and while foreign keys are off, because the keys must hold at every commit.
   */
  groupAt(from: number, keysAreOff: boolean): readonly string[] {
    const { statements } = this;
    const temp = new TempTracker();
    let last = from;
    for (let at = from, rename = from, isOff = keysAreOff; at < statements.length; at++) {
      const sql = statements[at]!;
      const kind = kindOf(sql);
      if (isControl(kind) || maintenanceOf(sql) === 'vacuum') break;
      // The connection handles a PRAGMA at either end of a group.
      if (pragmaAt(sql) === null) last = at;
      else if (at === from) break;
      if (kind.verb === 'foreignKeys' && kind.on !== null) isOff = !kind.on;
      temp.add(sql);
      rename = Math.max(rename, this.#rebuilds.renames.get(at) ?? at);
      if (!isOff && !temp.hasObjects && at === rename) break;
    }
    return statements.slice(from, last + 1);
  }
}
