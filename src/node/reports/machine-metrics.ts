/** The metrics of a state machine, shared by nodes and observers. */

import type { StateMachine } from '../../state-machine/contract.ts';
import { MODULE_METRIC_NAMES } from '../../wire/modules/metric-names.ts';
import type { Metric } from '../contract.ts';

/** Values by metric name, without the `quorlite_` prefix. */
export type Numbers = { readonly [name: string]: number };

/** The statistics whose metric name is not their own name in snake case. */
const NAMES: { readonly [stat: string]: string } = {
  redos: 'redos_total',
  canonicalRuns: 'canonical_runs_total',
  crashes: 'engine_crashes_total',
  leftEntries: 'entries_in_thread_total',
  readerCrashes: 'reader_crashes_total',
  pageCacheMisses: 'page_cache_misses_total',
  pageSpills: 'page_spills_total',
  keys: 'idempotency_keys',
};

export function machineNumbers(machine: StateMachine): Numbers {
  // Unused modules report zeros.
  const unused = Object.fromEntries(MODULE_METRIC_NAMES.map((name) => [name, 0]));
  return Object.fromEntries(
    Object.entries({ ...unused, ...machine.stats() }).map(([stat, value]) => [
      NAMES[stat] ?? stat.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`),
      value,
    ]),
  );
}

/** Converts values to metrics without help texts. Names that end in `_total` are counters. */
export function toMetrics(numbers: Numbers): Metric[] {
  return Object.entries(numbers).map(([name, value]) => ({
    name: `quorlite_${name}`,
    type: name.endsWith('_total') ? 'counter' : 'gauge',
    help: '',
    value,
  }));
}
