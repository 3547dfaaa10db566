/** Which table a full-text index takes its content from: imports and exports keep the two in step. */
import { folded } from './sql-names.ts';

/** The folded name in the definition of a virtual table; null when it keeps its content itself, or has none. */
export function contentTableOf(sql: string): string | null {
  const found = /\bcontent\s*=\s*(?:['"`[](.*?)['"`\]]\s*[,)]|([^\s,)]+))/i.exec(sql);
  return folded(found?.[1] ?? found?.[2] ?? '') || null;
}
