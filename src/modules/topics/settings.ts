/** Cluster settings for the retention of topic events. */
import type { SettingSpec } from '../../state-machine/setting-spec.ts';

const MIB = 1024 * 1024;

export type TopicSetting = 'topicEvents' | 'topicBytes' | 'topicMs';

export const TOPIC_SETTINGS: { readonly [N in TopicSetting]: SettingSpec } = {
  topicEvents: {
    default: 100_000,
    min: 1,
    max: 100_000_000,
    since: 2,
    help: 'Maximum retained events in all topics; above it, the largest topic drops its oldest events',
  },
  topicBytes: {
    default: 64 * MIB,
    min: 64 * 1024,
    max: 65_536 * MIB,
    since: 2,
    help: 'Maximum size of the retained events in all topics; above it, the largest topic drops its oldest events',
  },
  topicMs: {
    default: 86_400_000,
    min: 1000,
    max: 31_536_000_000,
    since: 2,
    help: 'Retention time of topic events',
  },
};
