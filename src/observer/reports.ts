/** The status and metrics of an observer. */
import type { ClusterStatus, MemberStatus, Metric } from '../node/contract.ts';
import { formatId } from '../node/reports/format-id.ts';
import { machineNumbers, toMetrics } from '../node/reports/machine-metrics.ts';
import type { StateMachine } from '../state-machine/contract.ts';
import { knownDateForm } from '../util/date-text.ts';
import { FEATURE_LEVELS } from '../wire/feature-level.ts';
import { knownNumberBinding } from '../wire/number-binding.ts';
import type { ObserverCounters } from './contract.ts';
import type { Observer } from './observer.ts';

/** The cluster status from an observer's view, based on the feeder's list of members. */
export function observerStatus(
  observer: Pick<
    Observer,
    'members' | 'machine' | 'store' | 'keyChange' | 'history' | 'waiting'
  > & {
    readonly feeders: Pick<Observer['feeders'], 'current'>;
  },
): ClusterStatus {
  const { members, machine, feeders, store } = observer;
  const leader = members?.members.find(({ id }) => id === members.leader);
  const feeder = feeders.current;
  const encryption = observer.keyChange.status();
  return {
    clusterId: observer.history(),
    leader: members?.leader || null,
    leaderUrl: leader?.url ?? null,
    term: machine.applied.term,
    index: machine.applied.index,
    node: 0,
    replica: formatId(store.identity.replica),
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
    engines: { current: machine.engineName, available: [], waiting: '' },
    features: { level: machine.level, newest: FEATURE_LEVELS[1], waiting: '' },
    ...(encryption && { encryption }),
  };
}

export function observerMetrics(of: {
  readonly machine: StateMachine;
  readonly counters: ObserverCounters;
  readonly lagMs: number | null;
  readonly fed: boolean;
  readonly keyChange: Observer['keyChange'];
}): Metric[] {
  const { machine, counters, lagMs, fed } = of;
  return toMetrics({
    observer_fed: fed ? 1 : 0,
    observer_feeders_total: counters.feeders,
    observer_feed_bytes_total: counters.feedBytes,
    observer_entries_total: counters.entries,
    observer_snapshots_total: counters.snapshots,
    observer_snapshot_pages_total: counters.snapshotPages,
    observer_repairs_total: counters.repairs,
    raft_applied_index: machine.applied.index,
    replica_lag_ms: lagMs ?? -1,
    ...of.keyChange.numbers(),
    ...machineNumbers(machine),
  });
}
