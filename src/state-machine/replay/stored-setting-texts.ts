/**
 * The descriptions that the stored out-of-range error of a cluster setting quotes. They are frozen like all stored
 * wording (see `rewording.ts`, which removes them again); the `help` of a setting is free to change.
 */
import type { SettingName } from '../settings/settings.ts';

/** Descriptions by setting. A new setting needs none. */
export const STORED_SETTING_TEXTS: { readonly [N in SettingName]?: string } = {
  entryBytes: 'bytes of one log entry',
  valueBytes: 'bytes of one text or blob',
  patternBytes: 'bytes of a LIKE or GLOB pattern',
  sqlBytes: 'bytes of one statement',
  resultRows: 'rows returned by one write',
  resultBytes: 'bytes returned by one write',
  keptResultBytes: 'bytes of a result kept for retries',
  softSteps: 'steps of the first attempt',
  hardSteps: 'steps of the canonical attempt',
  slowSteps: 'steps of a command marked slow',
  softMemoryBytes: 'engine memory of the first attempt',
  hardMemoryBytes: 'engine memory of the canonical attempt',
  maxPageCount: 'pages of 4096 bytes in the database',
  cachePages: "pages in the writer's cache",
  keptBytes: 'bytes of all results kept for retries; beyond it new results with rows are not kept',
  sessions: 'open sessions',
  sessionWindow: 'unacknowledged results per session',
  sessionMs: 'idle life of a session',
  keys: 'idempotency keys kept',
  keysPerToken: 'idempotency keys per token',
  keyMs: 'life of an idempotency key',
  counters: 'counters',
  cacheEntries: 'entries of all caches together; beyond it the least recently written go',
  cacheBytes:
    'bytes of all entries of caches, with their keys; beyond it the least recently written go',
  locks: 'locks held at once',
  topicEvents:
    'events that all topics together keep; beyond it the topic with most of them loses its oldest',
  topicBytes:
    'bytes of the events that all topics together keep; beyond it the topic with most of them loses its oldest',
  topicMs: 'how long events are kept',
  changeMs: 'how long changes are kept; 0: no change feed',
  changeBytes: 'bytes of the changes that are kept',
};
