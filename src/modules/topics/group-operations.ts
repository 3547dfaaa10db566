/** Which operations groups of topics have, with their codes, roles and arguments. `ACK` stands in `operations.ts`, for transactions. */
import type { ModuleOperation } from '../../wire/module-operation.ts';

/**
 * Topic, group, ttlMs, limit, after (where a new group begins): a row of id, value, attempt and receipt for each event that is handed
 * out. When events went unhandled, one row has no id and says so in its value: an error would leave the group before the gap.
 */
export const TAKE: ModuleOperation = { code: 60, name: 'topics.take', since: 2, role: 'write' };
/** Topic, group, receipt, ms, whether it is given back: nobody else gets the event for so long. `LOCK_LOST` for a void receipt. */
export const DEFER: ModuleOperation = { code: 61, name: 'topics.defer', since: 2, role: 'write' };
/** Topic, group, waitMs: answers as soon as there is something to take, or after `waitMs`. */
export const WORK: ModuleOperation = {
  code: 62,
  name: 'topics.work',
  since: 2,
  role: 'read',
  listens: true,
};
/** Prefix, after, limit, all of `topic/group`: a row of topic, group, waiting, taken and gaps for each. */
export const GROUPS: ModuleOperation = { code: 63, name: 'topics.groups', since: 2, role: 'read' };
/** Topic, group. */
export const UNGROUP: ModuleOperation = {
  code: 64,
  name: 'topics.ungroup',
  since: 2,
  role: 'write',
};

/** All of them. */
export const GROUP_OPERATIONS: readonly ModuleOperation[] = [TAKE, DEFER, WORK, GROUPS, UNGROUP];

/** The message for the gap row of `TAKE`. The row's own text is part of a replicated result, so it cannot be reworded. */
export function gapMessage(topic: string, group: string): string {
  const name = JSON.stringify(`${topic}/${group}`);
  return `events expired before consumer group ${name} handled them; the group continues with the retained events`;
}
