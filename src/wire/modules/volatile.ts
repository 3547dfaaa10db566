/**
 * Operations in the main log that track the epoch of volatile caches and reserve their versions.
 * Nodes send them. All return a row of the epoch's number, floor and ceiling, followed by its
 * initial members.
 */
import type { ModuleOperation } from '../module-operation.ts';

/**
 * Starts an epoch: the number of the abandoned epoch, then node and replica id of each initial
 * member.
 */
export const START_EPOCH: ModuleOperation = {
  code: 45,
  name: 'volatile.found',
  since: 2,
  role: 'admin',
};
/** The current ceiling, which is to be raised. */
export const RESERVE: ModuleOperation = {
  code: 46,
  name: 'volatile.reserve',
  since: 2,
  role: 'admin',
};
/** No arguments. */
export const EPOCH: ModuleOperation = { code: 47, name: 'volatile.epoch', since: 2, role: 'read' };

export const EPOCH_OPERATIONS: readonly ModuleOperation[] = [START_EPOCH, RESERVE, EPOCH];

/**
 * Versions per reservation, and so volatile writes per write to the main log. It allows 2^25
 * reservations.
 */
export const RESERVED_VERSIONS: number = 2 ** 28;
