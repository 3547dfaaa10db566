/**
 * Starts keyed writes in their client's order, although their HTTP requests arrive in any order. This only saves retries: the
 * state machine refuses a write whose predecessor has not run (`wire/write-order.ts`).
 */
import type { MemberState, NodeService } from '../node/contract.ts';
import { databaseWatchers } from '../node/database-watchers.ts';
import { QuorliteError } from '../util/error.ts';
import { MAIN_ID } from '../wire/databases.ts';
import * as Since from '../wire/since.ts';

/** The longest that a write waits for its predecessor, which may have been refused or lost. */
const HOLD_MS = 250;

/** Keys are named with their scope. */
interface Arrivals {
  /** The writes that this node has started, and that have no outcome yet. */
  readonly started: Set<string>;
  /** Starts the write that waits for each key. */
  readonly successors: Map<string, () => void>;
}

const arrivalsByNode = new WeakMap<MemberState, Arrivals>();

/** Whether a write may name its predecessor's key. */
export function ordersKeys(node: MemberState | undefined): boolean {
  return node !== undefined && node.replica.stateMachine.level >= Since.keyOrder;
}

/** Like `service.write`, after the predecessor that the request's key names. */
export function writeInOrder(
  node: MemberState | undefined,
  service: NodeService,
  ...[request, done]: Parameters<NodeService['write']>
): () => void {
  const { key } = request;
  if (node === undefined || key === undefined) return service.write(request, done);
  const { started, successors } = arrivalsOf(node);
  const own = `${key.scope}\n${key.key}`;
  function start(): () => void {
    started.add(own);
    const cancel = service.write(request, (outcome) => {
      started.delete(own);
      done(outcome);
    });
    // A direct call could overflow the stack.
    if (successors.has(own)) void Promise.resolve().then(successors.get(own));
    return cancel;
  }
  const awaited = `${key.scope}\n${key.predecessor}`;
  const database = request.database ?? service.databaseId ?? MAIN_ID;
  // The predecessor may have gone through another node.
  const mayStart = (): boolean =>
    started.has(awaited) || node.replica.stateMachine.hasPredecessorRun(key, database);
  if (mayStart()) return start();

  let cancel: (() => void) | undefined;
  function stopWaiting(): void {
    clearTimeout(timer);
    unwatch();
    if (successors.get(awaited) === release) successors.delete(awaited);
  }
  function release(): void {
    if (cancel !== undefined) return;
    stopWaiting();
    cancel = () => {};
    cancel = start();
  }
  const timer = setTimeout(release, Math.min(HOLD_MS, request.timeoutMs / 4));
  const unwatch = databaseWatchers(node).watch(() => {
    if (mayStart()) void Promise.resolve().then(release);
  }, database);
  successors.set(awaited, release);
  return () => {
    if (cancel !== undefined) return cancel();
    stopWaiting();
    cancel = () => {};
    const error = new QuorliteError('ABORTED', 'the caller cancelled the request');
    done({ ok: false, index: 0, error });
  };
}

function arrivalsOf(node: MemberState): Arrivals {
  if (!arrivalsByNode.has(node))
    arrivalsByNode.set(node, { started: new Set(), successors: new Map() });
  return arrivalsByNode.get(node)!;
}
