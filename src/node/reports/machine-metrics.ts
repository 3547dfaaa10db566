/** The numbers of a state machine, wherever it runs. */
import { MODULE_METRIC_NAMES } from '../../modules/metric-names.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import type { Metric } from '../contract.ts';

/** Numbers by the names of their metrics, without the common beginning. */
export type Numbers = { readonly [name: string]: number };

/** What a state machine counts, where the metric is not called like it. */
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

/** What a state machine counts. */
export function machineNumbers(machine: StateMachine): Numbers {
  // Modules that nobody has used count nothing.
  const unused = Object.fromEntries(MODULE_METRIC_NAMES.map((name) => [name, 0]));
  return Object.fromEntries(
    Object.entries({ ...unused, ...machine.stats() }).map(([stat, value]) => [
      NAMES[stat] ?? stat.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`),
      value,
    ]),
  );
}

/** Numbers as metrics, without texts. What only grows is a counter, and its name says so. */
export function toMetrics(numbers: Numbers): Metric[] {
  return Object.entries(numbers).map(([name, value]) => ({
    name: `quorlite_${name}`,
    type: name.endsWith('_total') ? 'counter' : 'gauge',
    help: '',
    value,
  }));
}
