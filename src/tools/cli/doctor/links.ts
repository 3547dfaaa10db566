/** `quorlite doctor URL` checks for the links between members, and for the leader's place among them. */
import type { ClusterStatus } from '../../../node/contract.ts';
import { type Finding, finding } from './finding.ts';

/** Another leader is suggested if it would halve the time of a commit, and save at least this much. */
const WORTH_MS = 50;

/** `statuses` are the members' own. */
export function checkLinks(statuses: readonly ClusterStatus[]): Finding[] {
  const roundTrips = new Map<string, number>();
  const warnings: Finding[] = [];
  for (const { node, members } of statuses) {
    for (const { id, link } of members) {
      if (link === undefined) continue;
      const pair = `${Math.min(node, id)}-${Math.max(node, id)}`;
      roundTrips.set(pair, Math.min(link.rttMs, roundTrips.get(pair) ?? Infinity));
      const detail = `a setting of node ${node} does not suit its round trip of ${link.rttMs} ms to node ${id}`;
      for (const advice of link.advice) warnings.push(finding('links', 'warn', detail, advice));
    }
  }
  if (roundTrips.size === 0) return [];
  const list = [...roundTrips].map(([pair, ms]) => `${pair} ${ms} ms`).join(', ');
  return [finding('links', 'ok', `round trips: ${list}${betterLeader(statuses)}`), ...warnings];
}

/** Only a remark, because the best leader also depends on where the clients are. */
function betterLeader(statuses: readonly ClusterStatus[]): string {
  const leader = statuses.find(({ role }) => role === 'leader');
  const [best] = statuses
    .filter(({ role }) => role === 'follower')
    .sort((a, b) => commitMs(a) - commitMs(b));
  if (!leader || !best || leader.members.some((one) => one.leaderPriority)) return '';
  const [now, then] = [commitMs(leader), commitMs(best)];
  if (now === Infinity || now < Math.max(2 * then, then + WORTH_MS)) return '';
  return `; a commit takes ${now} ms, and would take ${then} ms with a leaderPriority on node ${best.node}`;
}

/** The round trip from a voter to its nearest majority. */
function commitMs({ node, members }: ClusterStatus): number {
  const roundTrips = members
    .filter(({ voter }) => voter)
    .map(({ id, link }) => (id === node ? 0 : (link?.rttMs ?? Infinity)))
    .sort((a, b) => a - b);
  return roundTrips[roundTrips.length >> 1] ?? Infinity;
}
