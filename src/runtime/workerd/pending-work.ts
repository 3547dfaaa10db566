/** The work that a Durable Object must finish although no request may come. */
import { nextDeliveryAt } from '../../api/modules/webhooks/delivery.ts';
import type { ObjectNode } from './object-server.ts';

/** When a webhook is to be called next: 0 for now, and `Infinity` if none has anything to deliver. Only a leader delivers. */
export function webhookDueAt(node: ObjectNode): number {
  const { inside } = node.service;
  const dueAt = inside ? nextDeliveryAt(inside) : Infinity;
  return dueAt === Infinity || node.mayHibernate ? Infinity : dueAt;
}

/** Whether a webhook or a failed backup is waiting for a retry. */
export function awaitsRetry(node: ObjectNode): boolean {
  if (webhookDueAt(node) < Infinity) return true;
  const { service } = node;
  const backup = service.backups?.status();
  return !node.mayHibernate && !!backup?.problem && backup.index < service.status().index;
}
