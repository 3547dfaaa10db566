/**
 * Memory requirements of the SQL engine. The memory limits of a statement affect its result, so
 * they are cluster settings. A node that cannot reserve the hard limit would crash on a statement
 * that others execute. A cluster bootstrapped with such a node therefore starts with lower limits,
 * and a cluster with higher limits rejects it.
 */
import { memoryMargin } from '../../../wasm/limits.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import { DEFAULT_SETTINGS, SETTINGS } from '../../state-machine/settings/settings.ts';
import { engineLimits } from '../../state-machine/settings/state.ts';
import { QuorliteError } from '../../util/error.ts';

const MIB = 1024 * 1024;

export interface MemorySettings {
  readonly softMemoryBytes: number;
  readonly hardMemoryBytes: number;
}

/**
 * Settings for a new cluster whose members can provide `bounds` bytes each (0 is unlimited), or
 * null if the defaults fit. The soft limit is below the hard one by the margin of the two-limit
 * rule. Throws `CONFIG_INVALID` if a bound is too small.
 */
export function bootstrapSettings(bounds: readonly number[]): MemorySettings | null {
  const bound = Math.min(...bounds.map((bytes) => (bytes === 0 ? Infinity : bytes)));
  if (bound >= DEFAULT_SETTINGS.hardMemoryBytes) return null;
  const margin = memoryMargin(engineLimits(DEFAULT_SETTINGS));
  const softMemoryBytes = Math.floor((bound - margin) / MIB) * MIB;
  if (softMemoryBytes < SETTINGS.softMemoryBytes.min) {
    const least = margin + SETTINGS.softMemoryBytes.min;
    throw new QuorliteError(
      'CONFIG_INVALID',
      `the SQL engine needs at least ${mib(least)} of memory, but only ${mib(bound)} is available`,
    );
  }
  return { softMemoryBytes, hardMemoryBytes: Math.floor(bound) };
}

/**
 * The reason why a node with `bound` bytes (0 is unlimited) cannot be a member under these
 * settings, or null.
 */
export function memoryRefusal(
  node: number,
  bound: number,
  settings: ReturnType<StateMachine['settings']>,
): string | null {
  const needed = settings['hardMemoryBytes'] ?? 0;
  if (bound === 0 || bound >= needed) return null;
  return `node ${node} has ${mib(bound)} for the SQL engine, but the cluster setting hardMemoryBytes is ${mib(needed)}: lower hardMemoryBytes and softMemoryBytes first`;
}

function mib(bytes: number): string {
  return `${Math.ceil(bytes / MIB)} MiB`;
}
