/** Cluster settings for the change feed and its retention. */
import type { SettingSpec } from '../../state-machine/setting-spec.ts';

const MIB = 1024 * 1024;

export type ChangeSetting = 'changeMs' | 'changeBytes';

export const CHANGE_SETTINGS: { readonly [N in ChangeSetting]: SettingSpec } = {
  changeMs: {
    default: 0,
    min: 0,
    max: 31_536_000_000,
    since: 2,
    help: 'Retention time of the change feed; 0 turns the feed off',
  },
  changeBytes: {
    default: 32 * MIB,
    min: 64 * 1024,
    max: 65_536 * MIB,
    since: 2,
    help: 'Maximum size of the retained changes',
  },
};
