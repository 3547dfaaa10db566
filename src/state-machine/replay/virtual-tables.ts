/** How old feature levels read the definition of a virtual table. */
import { sourceOf } from '../../sql/full-text.ts';
import { foldCase } from '../../sql/names.ts';
import * as Since from '../../wire/since.ts';

/** `sourceOf` for a log entry. The frozen patterns misread comments and some quoted names. */
export function sourceAtLevel(definition: string, level: number): string | null {
  if (level >= Since.virtualTableSources) return sourceOf(definition);
  if (/\busing\W+fts5vocab\b/i.test(definition)) {
    return /[(,]\s*['"`[]?([^'"`\],(]+?)['"`\]]?\s*,[^,]*$/.exec(definition)?.[1] ?? '';
  }
  const found =
    /\b(?:c|co|con|cont|conte|content?)\s*=\s*(?:['"`[](.*?)['"`\]]\s*[,)]|([^\s,)]+))/i.exec(
      definition,
    );
  return foldCase(found?.[1] ?? found?.[2] ?? '') || null;
}
