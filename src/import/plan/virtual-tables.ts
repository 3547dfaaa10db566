/** Which modules of virtual tables can be imported, and which tables each keeps for itself. Those are copied as they are. */
import { fullTextOption } from '../../wire/full-text.ts';
import { folded } from '../../wire/sql-names.ts';
import type { Definition } from './survey.ts';

const SHADOWS: ReadonlyMap<string, readonly string[]> = new Map([
  ['fts5', ['data', 'idx', 'content', 'docsize', 'config']],
  ['fts5vocab', []],
  ['rtree', ['node', 'parent', 'rowid']],
]);

/** Whether it is a virtual table of a module that Quorlite does not have. */
export function isOfExtension({ module }: Definition): boolean {
  return module !== null && !SHADOWS.has(module);
}

/** The owners of shadow tables among `objects`; both by their folded names. */
export function shadowOwners(objects: Iterable<Definition>): Map<string, string> {
  const owners = new Map<string, string>();
  for (const { name, module, sql } of objects) {
    for (const suffix of SHADOWS.get(module ?? '') ?? []) {
      // With content elsewhere, a table of this name is the user's.
      if (
        suffix === 'content' &&
        fullTextOption(sql, 'content') !== null &&
        !/contentless_unindexed/i.test(sql)
      )
        continue;
      owners.set(`${folded(name)}_${suffix}`, folded(name));
    }
  }
  return owners;
}
