/** Locates a statement in a script, for errors that give its position. */
import { endOfStatement, skipBlank } from './sql-text.ts';

/** The offset of the statement at the zero-based `position`. */
export function beginOfStatement(sql: string, position: number = 0): number {
  let at = skipBlank(sql, 0, true);
  for (let i = 0; i < position; i++) at = skipBlank(sql, endOfStatement(sql, at), true);
  return at;
}
