/** Which role a write needs: `admin` for settings, imports and for some operations of modules, else `write`. */
import { moduleOperation } from '../../modules/operations.ts';
import type { Role } from '../../wire/module-operation.ts';
import {
  type DecodedOperation,
  decodeOperation,
  hasCalls,
  isImport,
  Op,
  type Operation,
} from '../../wire/operation.ts';
import { requireRole } from './roles.ts';

/** Throws `FORBIDDEN` when somebody with the role `has` may not ask for an operation, encoded or not. */
export function requireRoleFor(has: Role, operation: Uint8Array | Operation): void {
  if (has === 'admin') return;
  if (!(operation instanceof Uint8Array)) requireRole(has, roleOf(operation));
  // Most are plain writes, which need not be decoded.
  else if (operation[0] !== Op.settings && !hasCalls(operation, 0)) requireRole(has, 'write');
  else if (operation[0] === Op.txn && isImport(operation[1]!)) requireRole(has, 'admin');
  else requireRole(has, roleOf(decodeOperation(operation)));
}

/** Whatever goes into the log is a write. */
function roleOf(operation: Operation | DecodedOperation): Role {
  const isForAdmins =
    operation.op === 'settings' ||
    callsIn(operation).some((called) => (moduleOperation(called)?.role ?? 'admin') === 'admin');
  return isForAdmins ? 'admin' : 'write';
}

/** Codes or names of the operations of modules. */
function callsIn(operation: Operation | DecodedOperation): (number | string)[] {
  if (operation.op === 'call') return [operation.code];
  if (operation.op !== 'txn') return [];
  return operation.statements.filter((one) => 'call' in one && one.call).map(({ sql }) => sql);
}
