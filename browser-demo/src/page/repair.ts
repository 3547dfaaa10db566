/** The "Repair everything" action. */
import type { NodeView } from '../sim/protocol.ts';
import { isRefused } from './situation.ts';
import { act, moment } from './store.ts';

/** Longest sync time of a normal disk. */
export const FAST_DISK_MS = 14;

/** Whether all nodes are running, connected and on fast disks. */
export function isHealthy(): boolean {
  const shown = moment.value;
  return shown === null || (shown.cuts.length === 0 && !shown.nodes.some(isBroken));
}

function isBroken(node: NodeView): boolean {
  return node.state !== 'running' || node.syncMs > FAST_DISK_MS || isRefused(node);
}

/** Heals the network and slow disks, restarts stopped nodes and resumes paused ones. */
export function repair(): void {
  const shown = moment.peek();
  if (shown === null) return;
  if (shown.cuts.length > 0) act({ type: 'healAll' });
  for (const node of shown.nodes) {
    const { id, state, syncMs } = node;
    // A node with a corrupt or outdated disk would fail or be rejected again, so wipe it.
    const needsWipe = state === 'failed' || isRefused(node);
    if (needsWipe) act({ type: 'kill', node: id });
    if (needsWipe) act({ type: 'wipe', node: id });
    if (state === 'dead' || needsWipe) act({ type: 'restart', node: id });
    if (state === 'paused') act({ type: 'resume', node: id });
    if (syncMs > FAST_DISK_MS) act({ type: 'slowDisk', node: id, ms: FAST_DISK_MS });
  }
}
