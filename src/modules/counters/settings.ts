/** The cluster setting for the number of counters. */
import type { SettingSpec } from '../../state-machine/setting-spec.ts';

export type CounterSetting = 'counters';

export const COUNTER_SETTINGS: { readonly [N in CounterSetting]: SettingSpec } = {
  counters: {
    default: 1_000_000,
    min: 0,
    max: 100_000_000,
    since: 2,
    help: 'Maximum number of counters',
  },
};
