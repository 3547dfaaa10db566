/** The list of extensions, and their registration on a connection. */
import type { Pointer } from '../sqlite/exports.ts';
import { type Extension, installFunctions } from '../sqlite/extension.ts';
import type { LinkedInstance } from '../sqlite/linked-instance.ts';
import { TableFunctions } from '../sqlite/table-functions.ts';
import { vectorExtension } from '../vector/extension.ts';
import { identifiers } from './identifiers.ts';
import { regularExpressions } from './regexp.ts';
import { series } from './series.ts';
import { unicodeCase } from './unicode-case.ts';

/** Each is called once per instance. */
const EXTENSIONS: readonly ((linked: LinkedInstance) => Extension)[] = [
  regularExpressions,
  identifiers,
  series,
  unicodeCase,
  vectorExtension,
];

/** Installs all extensions in an instance. Returns a function that registers them on a connection. */
export function installExtensions(linked: LinkedInstance): (db: Pointer) => void {
  const extensions = EXTENSIONS.map((create) => create(linked));
  const registerFunctions = installFunctions(
    linked,
    extensions.flatMap(({ functions }) => functions ?? []),
  );
  // sql.js cannot register virtual tables.
  if ('sqlite3_create_module' in linked.instance.x) {
    const tables = extensions.flatMap((extension) => extension.tables ?? []);
    linked.tables = new TableFunctions(linked.instance, tables);
  }
  return (db) => {
    registerFunctions(db);
    linked.tables?.register(db);
  };
}
