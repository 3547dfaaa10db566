/**
 * A virtual cluster whose clock advances automatically until the test finishes, for tests that
 * await their clients.
 */
import { onTestFinished } from 'vitest';
import { keepDriving, ServedCluster, type ServedClusterOptions } from './virtual-clients.ts';

export interface RunningCluster {
  readonly cluster: ServedCluster;
  /** Waits for `ms` virtual milliseconds. */
  pass(ms: number): Promise<void>;
  /** A metric of a node, by its name without `quorlite_`. */
  metric(id: number, name: string): number;
}

/** Starts a cluster and elects a leader. */
export function runningCluster(seed: string, options: ServedClusterOptions = {}): RunningCluster {
  const cluster = new ServedCluster(seed, options);
  cluster.elect();
  onTestFinished(keepDriving(cluster.world));
  return {
    cluster,
    pass: (ms) => new Promise((resolve) => cluster.world.after(ms, resolve)),
    metric: (id, name) =>
      cluster
        .opened(id)
        .service.metrics()
        .find((one) => one.name === `quorlite_${name}`)!.value,
  };
}
