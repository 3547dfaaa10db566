/**
 * How much memory for SQL a member must have, and with which limits a cluster of small nodes begins. The bounds of a
 * statement's memory are settings of the cluster, since they decide results; who cannot reserve the hard one would die
 * of a statement that others get through. So a cluster founded with such a node starts with lower bounds, and such a
 * node is not let into a cluster with higher.
 */
import { memoryMargin } from '../../../wasm/limits.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import { DEFAULT_SETTINGS, SETTINGS } from '../../state-machine/settings.ts';
import { engineLimits } from '../../state-machine/settings-module.ts';
import { QuorliteError } from '../../wire/error.ts';

const MIB = 1024 * 1024;

/** What a cluster's settings are at its founding, where they are not the defaults. */
export interface MemorySettings {
  readonly softMemoryBytes: number;
  readonly hardMemoryBytes: number;
}

/**
 * Settings for a new cluster whose members can give `bounds` bytes (0: any number); null when the defaults fit. The soft
 * limit lies as far below as the two-limit rule asks. Throws `CONFIG_INVALID` when a bound is too small to work with.
 */
export function foundingSettings(bounds: readonly number[]): MemorySettings | null {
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

/** Why a node that can give `bound` bytes (0: any number) cannot be a member under these settings, or null. */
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
