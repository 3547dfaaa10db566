/**
 * What the main log is told about volatile caches: which epoch they are in, and which versions it may give. Nodes ask for it
 * themselves. All answer a row of the epoch's number, floor and ceiling, then its founders.
 */
import type { ModuleOperation } from '../../wire/module-operation.ts';

/** The number of the epoch that is given up, then node and replica of each founder. */
export const FOUND: ModuleOperation = { code: 45, name: 'volatile.found', since: 2, role: 'admin' };
/** The ceiling that is to be raised. */
export const RESERVE: ModuleOperation = {
  code: 46,
  name: 'volatile.reserve',
  since: 2,
  role: 'admin',
};
/** No arguments. */
export const EPOCH: ModuleOperation = { code: 47, name: 'volatile.epoch', since: 2, role: 'read' };

/** All of them. */
export const EPOCH_OPERATIONS: readonly ModuleOperation[] = [FOUND, RESERVE, EPOCH];

/** Versions that are reserved at a time. The main log hears of an epoch once in so many writes; 2^25 epochs have room. */
export const RESERVED_VERSIONS: number = 2 ** 28;
