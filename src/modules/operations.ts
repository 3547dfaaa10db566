/** All operations of modules by code and name. */

import type { ModuleOperation } from '../wire/module-operation.ts';
import { CACHE_OPERATIONS, VOLATILE_TWINS } from './cache/operations.ts';
import { CHANGES } from './changes/operations.ts';
import { COUNTER_OPERATIONS } from './counters/operations.ts';
import { HOLD } from './locks/held.ts';
import { LOCK_OPERATIONS } from './locks/operations.ts';
import { RESTORE_OPERATIONS } from './restore/operations.ts';
import { TOKEN_OPERATIONS } from './tokens/operations.ts';
import { GROUP_OPERATIONS } from './topics/group-operations.ts';
import { TOPIC_OPERATIONS } from './topics/operations.ts';
import { EPOCH_OPERATIONS } from './volatile/operations.ts';
import { WEBHOOK_OPERATIONS } from './webhooks/operations.ts';

/** All operations. A code is never reused. */
export const MODULE_OPERATIONS: readonly ModuleOperation[] = [
  ...COUNTER_OPERATIONS,
  ...CACHE_OPERATIONS,
  ...EPOCH_OPERATIONS,
  ...LOCK_OPERATIONS,
  HOLD,
  ...TOPIC_OPERATIONS,
  ...GROUP_OPERATIONS,
  CHANGES,
  ...WEBHOOK_OPERATIONS,
  ...TOKEN_OPERATIONS,
  ...RESTORE_OPERATIONS,
  ...VOLATILE_TWINS,
];

const KNOWN = new Map<number | string, ModuleOperation>();
for (const one of MODULE_OPERATIONS) KNOWN.set(one.code, one).set(one.name, one);

const SECRET_CODES = new Set([...WEBHOOK_OPERATIONS, ...TOKEN_OPERATIONS].map(({ code }) => code));

/** Whether the arguments of the operation with a code are kept from observers, the page of the log and the audit. */
export function holdsSecrets(code: number): boolean {
  return SECRET_CODES.has(code);
}

/** What people call the operation with a code. */
export function callName(code: number): string {
  return moduleOperation(code)?.name ?? `operation ${code}`;
}

/** The operation with a code, or with a name; undefined when no module has it. */
export function moduleOperation(called: number | string): ModuleOperation | undefined {
  return KNOWN.get(called);
}
