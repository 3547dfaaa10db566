/** Which operations tokens have. All are for admins and go through the log, the list too; observers and the page of the log get no arguments. */
import type { ModuleOperation } from '../../wire/module-operation.ts';

/** Name, id, verifier (stored key, then server key), grant (JSON), ttlMs. Answers its `TokenEntry` as JSON. */
export const CREATE: ModuleOperation = { code: 84, name: 'tokens.create', since: 2, role: 'admin' };
/** Name. */
export const REVOKE: ModuleOperation = { code: 85, name: 'tokens.revoke', since: 2, role: 'admin' };
/** Prefix, after, limit. Answers a list of `TokenEntry`s as JSON. */
export const LIST: ModuleOperation = { code: 86, name: 'tokens.list', since: 2, role: 'admin' };

/** All of them. */
export const TOKEN_OPERATIONS: readonly ModuleOperation[] = [CREATE, REVOKE, LIST];
