/** The cluster setting for the number of locks. */
import type { SettingSpec } from '../../state-machine/setting-spec.ts';

export type LockSetting = 'locks';

export const LOCK_SETTINGS: { readonly [N in LockSetting]: SettingSpec } = {
  locks: {
    default: 100_000,
    min: 0,
    max: 10_000_000,
    since: 2,
    help: 'Maximum number of locks held concurrently',
  },
};
