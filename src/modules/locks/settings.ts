/** How many locks may be held at once. */
import type { SettingSpec } from '../../state-machine/setting.ts';

/** Their names. */
export type LockSetting = 'locks';

/** See the file's comment. */
export const LOCK_SETTINGS: { readonly [N in LockSetting]: SettingSpec } = {
  locks: {
    default: 100_000,
    min: 0,
    max: 10_000_000,
    since: 2,
    help: 'Maximum number of locks held concurrently',
  },
};
