/** Mistakes in how an observer follows its cluster, and in what it answers. */
import { type Mutant, nodes, type Runs } from '../mutant.ts';

function withObserver(workload: string): Runs {
  return nodes({ workloads: [workload], swarm: { observer: true } });
}

/** `npm test` hunts the first. */
export const OBSERVERS: readonly Mutant[] = [
  {
    name: 'a linearizable read is answered from the copy',
    file: 'src/observer/service.ts',
    find: "if (isElsewhere || request.consistency === 'linearizable') {",
    put: "if (request.consistency === 'linearizable') request = { ...request, consistency: 'stale' }; if (isElsewhere) {",
    runs: withObserver('consistency'),
  },
  {
    name: 'a session read does not wait for its index',
    file: 'src/observer/freshness.ts',
    find: 'minIndex: Math.max(atLeast, index),',
    put: 'minIndex: index,',
    runs: withObserver('consistency'),
  },
  {
    name: "the feeder's own lag is left out",
    file: 'src/observer/observer.ts',
    find: 'this.lag.known(askedAt - lagMs,',
    put: 'this.lag.known(askedAt,',
    runs: withObserver('consistency'),
  },
  {
    name: "a client's write goes on under the observer's session",
    file: 'src/observer/cluster-client.ts',
    find: 'new ForwardedWrite(bytes, session,',
    put: 'new ForwardedWrite(bytes, undefined,',
    runs: withObserver('retries'),
  },
  {
    name: 'a snapshot is taken in without the modules',
    file: 'src/observer/observer.ts',
    find: 'this.#resync.section(readFeedSection(input, end));',
    put: '',
    runs: withObserver('counters'),
  },
];
