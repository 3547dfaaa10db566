/** Finds the database that a file had under another root, from the records in the catalog. */
import { sep } from 'node:path';
import type { DatabaseInfo } from '../../../../../wire/databases.ts';
import type { DatabaseNames } from '../../../names.ts';

export class OtherRoots {
  readonly #names: DatabaseNames;
  /** By the recorded path, and by its declared spelling. */
  readonly #byPath = new Map<string, DatabaseInfo>();
  /** By the end of the recorded path after the recorded root, which begins with a separator. */
  readonly #byEnd = new Map<string, DatabaseInfo>();

  constructor(names: DatabaseNames) {
    this.#names = names;
  }

  add(info: DatabaseInfo): void {
    const { root, path, declaredPath, prefix } = info.file ?? {};
    if (root === undefined || root === this.#names.root || prefix !== this.#names.prefix) return;
    this.#byPath.set(path!, info);
    if (declaredPath) this.#byPath.set(declaredPath, info);
    if (path!.startsWith(root + sep)) this.#byEnd.set(path!.slice(root.length), info);
  }

  /** The database that was recorded for this very path. */
  ofPath(path: string): DatabaseInfo | undefined {
    return this.#byPath.get(path) ?? this.#byPath.get(this.#names.declared.declaredPathOf(path));
  }

  /** A database whose path below its root is the end of this one. It may be another application's. */
  ofEnd(path: string): DatabaseInfo | undefined {
    for (let at = 0; at >= 0; at = path.indexOf(sep, at + 1)) {
      const info = this.#byEnd.get(path.slice(at));
      if (info !== undefined) return info;
    }
    return undefined;
  }
}
