/**
 * The Durable Object class of observers, and how old its data may be when it wakes before it catches up. Apart from the
 * class of nodes, so that a Worker without observers does not carry them.
 */

import type { ResolvedConfig } from '../../config/resolved-config.ts';
import { observerRuntime } from '../../observer/runtime.ts';
import { openObserver } from '../../observer/service.ts';
import { observerSettings } from '../observer-settings.ts';
import { resolveObserverConfig } from './config.ts';
import type { ObjectStorage } from './contract.ts';
import { hostNode, type ObjectNode } from './hosted.ts';
import { openObject } from './object-node.ts';
import { QuorliteNode } from './quorlite-node.ts';

/** How old what it shows may be before one that was woken catches up, milliseconds. */
const FRESH_MS = 1000;

/**
 * The Durable Object class that runs an observer (read replica) at the edge. It follows the cluster at
 * `QUORLITE_OBSERVE`, authenticates with `QUORLITE_TOKEN`, and never holds `secretRaft`. It hibernates when idle. The
 * next request wakes it, and it catches up before it responds.
 *
 * @example
 * export { QuorliteObserver } from 'quorlite/worker';
 */
export class QuorliteObserver extends QuorliteNode {
  /** Opens this object's node as an observer. */
  protected override openNode(id: number): ObjectNode {
    return openObserverObject(resolveObserverConfig(this.configure(id)), id, this.ctx.storage);
  }
}

function openObserverObject(
  resolved: ResolvedConfig,
  place: number,
  storage: ObjectStorage,
): ObjectNode {
  const parts = openObject(resolved, storage);
  const observer = openObserver({
    ...observerSettings(resolved),
    ...parts,
    runtime: observerRuntime(parts.platform, WebSocket),
    // While it is awake it follows; while it is not, it has no connection that could be quiet.
    wakeMs: 0,
  });
  return hostNode({
    ...parts,
    resolved,
    place,
    core: observer,
    raft: null,
    naps: { maxLagMs: FRESH_MS },
    isCurrent: () => observer.readiness().ok,
    // It takes a checkpoint whenever it stops.
    behindCheckpoint: () => 0,
  });
}
