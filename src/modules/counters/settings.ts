/** How many counters a cluster may have. */
import type { SettingSpec } from '../../state-machine/setting.ts';

/** Their names. */
export type CounterSetting = 'counters';

/** See the file's comment. */
export const COUNTER_SETTINGS: { readonly [N in CounterSetting]: SettingSpec } = {
  counters: {
    default: 1_000_000,
    min: 0,
    max: 100_000_000,
    since: 2,
    help: 'Maximum number of counters',
  },
};
