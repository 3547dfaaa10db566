/** When a leader begins to send a webhook: at its next look, also after a failure of the cluster. The code for it is loaded then. */
import type { NodeParts } from '../../node/parts.ts';
import { asQuorliteError } from '../../wire/error.ts';
import { MAX_WEBHOOKS, webhooks } from './state.ts';

/** Names of the webhooks that each node is sending. */
const sending = new WeakMap<NodeParts, Set<string>>();

/** For a leader, again and again: begins to send the webhooks that it does not send yet. */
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
