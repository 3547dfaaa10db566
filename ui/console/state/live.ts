/** How often the console asks for the cluster and the metrics, and how long the charts keep them. */
import { type Signal, signal } from '@preact/signals';
import type { ClusterStatus, Problem } from '../logic/api-types.ts';
import { type Moment, momentOf, type Reading, readMetrics } from '../logic/prometheus.ts';
import { call, get, holder, learnHolder, problemIn, signedIn } from './session.ts';

/** Pause between two questions, milliseconds. */
const CLUSTER_MS = 1000;
const METRICS_MS = 2000;
/** Moments kept for the charts: ten minutes. */
const KEPT_MOMENTS = 300;

/** The cluster, as its leader sees it when it can be asked; null before the first answer. */
export const cluster: Signal<ClusterStatus | null> = signal(null);

/** Why the node does not tell of the cluster, as when it is cut off and cannot vouch for a token; null. */
export const clusterProblem: Signal<Problem | null> = signal(null);

/** This node's own status, when `cluster` is the leader's view. */
export const self: Signal<number | null> = signal(null);

/** What `GET /metrics` said last; null before. */
export const reading: Signal<Reading | null> = signal(null);

/** What it said before, oldest first. */
export const moments: Signal<readonly Moment[]> = signal([]);

/** The name of the release, '' before it is known. */
export const version: Signal<string> = signal('');

/** Asks for the cluster now, not only at the next turn. */
export async function refreshCluster(): Promise<void> {
  const response = await call('v1/cluster?view=leader');
  const served = Number(response.headers.get('quorlite-served-by'));
  if (served > 0) self.value = served;
  cluster.value = (await response.json()) as ClusterStatus;
}

async function keepUp(): Promise<void> {
  try {
    if (holder.peek() === null) await learnHolder();
    await refreshCluster();
    clusterProblem.value = null;
  } catch (error) {
    if (signedIn.peek()) clusterProblem.value = problemIn(error);
  }
}

/** Asks for the metrics now. */
export async function refreshMetrics(): Promise<void> {
  const response = await call('metrics');
  const now = Date.now() / 1000;
  reading.value = readMetrics(await response.text());
  const moment = momentOf(now, reading.value);
  moments.value = [...moments.value.slice(1 - KEPT_MOMENTS), moment];
}

async function refreshVersion(): Promise<void> {
  const about = await get<{ readonly version: string }>('v1/version');
  version.value = about.version;
}

/** Asks one after the other, never twice at a time, and not while nobody looks. */
function repeat(ask: () => Promise<void>, pauseMs: number): void {
  let timer: ReturnType<typeof setTimeout> | null = null;
  let asking = false;
  async function turn(): Promise<void> {
    timer = null;
    if (asking || document.hidden) return;
    asking = true;
    // Whoever asks next will see whether the node answers again.
    if (signedIn.peek()) await ask().catch(() => {});
    asking = false;
    timer ??= setTimeout(() => void turn(), pauseMs);
  }
  document.addEventListener('visibilitychange', () => {
    if (!document.hidden && timer === null) void turn();
  });
  signedIn.subscribe((yes) => {
    if (!yes) return;
    if (timer !== null) clearTimeout(timer);
    void turn();
  });
}

/** Begins. */
export function watchNode(): void {
  repeat(keepUp, CLUSTER_MS);
  repeat(refreshMetrics, METRICS_MS);
  signedIn.subscribe((yes) => {
    if (yes) refreshVersion().catch(() => {});
    else forget();
  });
}

/** Nothing stays on the page of who signed out. */
function forget(): void {
  cluster.value = null;
  clusterProblem.value = null;
  reading.value = null;
  moments.value = [];
  version.value = '';
}
