/** Finds the database that a file had under another root, from the records in the catalog. */
import { sep } from 'node:path';
import type { DatabaseInfo } from '../../../../../wire/databases.ts';
import { type DatabaseNames, realDirectories } from '../../../names.ts';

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

  /** The databases whose path below their root is the end of this one, longest first. */
  ofEnd(path: string): DatabaseInfo[] {
    const found: DatabaseInfo[] = [];
    for (let at = 0; at >= 0; at = path.indexOf(sep, at + 1)) {
      const info = this.#byEnd.get(path.slice(at));
      if (info !== undefined) found.push(info);
    }
    return found;
  }

  /** Whether the database belongs to a file that is declared under this root, as `a.db` does beside `tenants/1/a.db`. */
  hasDeclaredFile({ name, file }: DatabaseInfo): boolean {
    const names = this.#names;
    if ([...names.assigned.values()].includes(name)) return true;
    const path = names.recordedPath(name, file!, realDirectories());
    return path !== null && names.declared.declares(path);
  }
}
