/** What a caller is told of its own token, at every door. */
import { hasRight, isNarrowed, RIGHTS } from '../../wire/grant.ts';
import type { Caller, Gate } from './contract.ts';

/** With the rights that its own include; `audited`: even its reads are. */
export function whoAmI({ auditsReads: audited }: Gate, { holder }: Caller): object {
  const { name, kind, grant, expiresAt } = holder;
  const rights = RIGHTS.filter((right) => hasRight(grant, right));
  return { name, kind, ...grant, rights, narrowed: isNarrowed(grant), audited, expiresAt };
}
