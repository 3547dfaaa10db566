/** Identifies lease renewals, which overtake other writes in every queue on their way to the log. */
import { RENEW } from './locks/operations.ts';
import { DEFER } from './topics/group-operations.ts';

export function isRenewal(code: number): boolean {
  return code === RENEW.code || code === DEFER.code;
}
