/**
 * Operations on the catalog of databases. They are commands of `main`, and return one JSON value. Limits are a JSON
 * object of `DatabaseLimits`, or null.
 */
import type { ModuleOperation } from '../module-operation.ts';
import * as Since from '../since.ts';
import { isMoveStep, MOVE_OPERATIONS } from './moves.ts';

/** Name, limits. Returns the `DatabaseInfo`. */
export const CREATE: ModuleOperation = {
  code: 96,
  name: 'databases.create',
  since: 4,
  role: 'admin',
};
/** Source, name, limits that override those of the source. Returns the `DatabaseInfo`. */
export const FORK: ModuleOperation = { code: 97, name: 'databases.fork', since: 4, role: 'admin' };
/** Name, and optionally the id and the minimum age that it must have. Levels below 6 ignore the age. Returns whether it was deleted. */
export const DELETE: ModuleOperation = {
  code: 98,
  name: 'databases.delete',
  since: 4,
  role: 'admin',
};
/** Name, limits to change; null removes one. Returns the `DatabaseInfo`. */
export const SET_LIMITS: ModuleOperation = {
  code: 99,
  name: 'databases.setLimits',
  since: 4,
  role: 'admin',
};
/** Prefix, after, limit, and 1 to check the limits. Returns a list of `DatabaseInfo`, with the databases of every tenant. */
export const LIST: ModuleOperation = { code: 100, name: 'databases.list', since: 4, role: 'read' };
/** Limits. Creates the draft, a hidden database in which a fork of a past time is built. Returns its `DatabaseInfo`. */
export const BEGIN_DRAFT: ModuleOperation = {
  code: 101,
  name: 'databases.beginDraft',
  since: 4,
  role: 'admin',
};
/** Id of the draft, name or null. Forks the draft under that name, and deletes it. Returns the `DatabaseInfo` or null. */
export const END_DRAFT: ModuleOperation = {
  code: 102,
  name: 'databases.endDraft',
  since: 4,
  role: 'admin',
};
/** Name, and 1 to refuse writes or 0 to allow them. Returns the `DatabaseInfo`. */
export const SET_READ_ONLY: ModuleOperation = {
  code: 103,
  name: 'databases.setReadOnly',
  since: Since.moves,
  role: 'admin',
};
/**
 * Name, and the id that a node adds for a caller without the `admin` right. With an id, it cannot undo an `UNPROTECT`.
 * Returns the `DatabaseInfo`.
 */
export const PROTECT: ModuleOperation = {
  code: 124,
  name: 'databases.protect',
  since: Since.protection,
  role: 'admin',
};
/** Name. Returns the `DatabaseInfo`. */
export const UNPROTECT: ModuleOperation = {
  code: 125,
  name: 'databases.unprotect',
  since: Since.protection,
  role: 'admin',
};
/** Name, id, a `DatabaseFile` or null to keep it, and 1 to protect the database unless it was unprotected. Returns the `DatabaseInfo`. */
export const SET_FILE: ModuleOperation = {
  code: 126,
  name: 'databases.setFile',
  since: Since.fileRecords,
  role: 'admin',
};

export const DATABASE_OPERATIONS: readonly ModuleOperation[] = [
  CREATE,
  FORK,
  DELETE,
  SET_LIMITS,
  LIST,
  BEGIN_DRAFT,
  END_DRAFT,
  SET_READ_ONLY,
  PROTECT,
  UNPROTECT,
  SET_FILE,
  ...MOVE_OPERATIONS,
];

export function changesCatalog(code: number): boolean {
  if (code === SET_READ_ONLY.code || isMoveStep(code)) return true;
  if (code >= PROTECT.code && code <= SET_FILE.code) return true;
  return code >= CREATE.code && code <= END_DRAFT.code && code !== LIST.code;
}

/** Whether the `pages` right on the named database is enough for this change of the catalog. */
export function changesOwnRecord(code: number | undefined): boolean {
  return code === PROTECT.code || code === SET_FILE.code;
}
