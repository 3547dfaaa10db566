/** Registry of the modules' cluster settings. */

import type { SettingSpec } from '../state-machine/setting-spec.ts';
import { CACHE_SETTINGS, type CacheSetting } from './cache/settings.ts';
import { CHANGE_SETTINGS, type ChangeSetting } from './changes/settings.ts';
import { COUNTER_SETTINGS, type CounterSetting } from './counters/settings.ts';
import { LOCK_SETTINGS, type LockSetting } from './locks/settings.ts';
import { TOPIC_SETTINGS, type TopicSetting } from './topics/settings.ts';

export type ModuleSetting =
  | CounterSetting
  | CacheSetting
  | LockSetting
  | TopicSetting
  | ChangeSetting;

export const MODULE_SETTINGS: { readonly [N in ModuleSetting]: SettingSpec } = {
  ...COUNTER_SETTINGS,
  ...CACHE_SETTINGS,
  ...LOCK_SETTINGS,
  ...TOPIC_SETTINGS,
  ...CHANGE_SETTINGS,
};
