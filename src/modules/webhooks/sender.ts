/** Starts webhook deliveries on the leader, and restarts them after a cluster failure. */
import type { NodeParts } from '../../node/parts.ts';
import { asQuorliteError } from '../../wire/error.ts';
import { MAX_WEBHOOKS, webhooks } from './state.ts';

/** Names of the webhooks that each node is delivering. */
const sending = new WeakMap<NodeParts, Set<string>>();

/** Called periodically on the leader. Starts a delivery for each webhook that has none. */
export function sendWebhooks(
  node: NodeParts,
  deliver: (name: string, setAt: number) => Promise<void> = (name, setAt) =>
    import('./delivery.ts').then(({ Delivery }) => new Delivery(node, name, setAt).run()),
): void {
  const records = node.replica.stateMachine.acting?.recordsIfAny(webhooks);
  if (records === undefined) return;
  const names = sending.get(node) ?? new Set();
  sending.set(node, names);
  for (const [name, { setAt }] of records.list('', '', MAX_WEBHOOKS, 0)) {
    if (names.has(name)) continue;
    names.add(name);
    deliver(name, setAt)
      .catch((thrown) => {
        const { code } = asQuorliteError(thrown);
        node.options.logger.warn('webhook interrupted', { webhook: name, code });
      })
      .finally(() => names.delete(name));
  }
}
