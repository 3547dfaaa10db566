/** The cluster as an observer sees it: by what its feeder says of the members. */
import type { ClusterStatus, MemberStatus } from '../node/contract.ts';
import { idText } from '../node/reports/id-text.ts';
import { knownDateForm } from '../wire/date-text.ts';
import { FEATURE_LEVELS } from '../wire/feature-level.ts';
import { knownNumberBinding } from '../wire/number-binding.ts';
import type { Observer } from './observer.ts';

/** See the file's comment. */
export function observerStatus(observer: Observer): ClusterStatus {
  const { members, machine, feeders, keeper } = observer;
  const leader = members?.members.find(({ id }) => id === members.leader);
  const feeder = feeders.current;
  return {
    clusterId: observer.history(),
    leader: members?.leader || null,
    leaderUrl: leader?.url ?? null,
    term: machine.applied.term,
    index: machine.applied.index,
    node: 0,
    replica: idText(keeper.identity.replica),
    role: 'observer',
    members: (members?.members ?? []).map(
      ({ id, url }): MemberStatus => ({
        id,
        replica: '',
        url,
        role: id === members?.leader ? 'leader' : 'unknown',
        voter: id === members?.leader,
        matchIndex: null,
        lagMs: null,
        reachable: url === feeder,
      }),
    ),
    waiting: observer.waiting(),
    dates: knownDateForm(machine.applied.index, machine.settings()),
    numbers: knownNumberBinding(machine.applied.index, machine.settings()),
    features: { level: machine.level, newest: FEATURE_LEVELS[1], waiting: '' },
  };
}
