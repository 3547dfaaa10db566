/**
 * The options that protect the data of a shared directory. Only the owner's take effect, and nothing would show that one is
 * missing. Other options may differ between processes, so that a rolling restart can change them.
 */
import { createHash } from 'node:crypto';
import { resolve } from 'node:path';
import type { ResolvedBackup } from '../../config/backup-config.ts';
import type { ResolvedConfig } from '../../config/resolved-config.ts';

const NAMES = ['backup', 'sync', 'audit'] as const;

/** An option is absent if it gives no protection. */
export type OwnerOptions = { readonly [name in (typeof NAMES)[number]]?: string | undefined };

export function ownerOptionsOf({ backup, sync, audit }: ResolvedConfig): OwnerOptions {
  return {
    backup: backup === null ? undefined : fingerprintOf(backup),
    sync: sync.mode === 'os' ? undefined : sync.mode,
    audit: audit === 'off' ? undefined : audit,
  };
}

/** The names of the `wanted` options that `given` does not meet. */
export function differences(wanted: OwnerOptions = {}, given: OwnerOptions = {}): string[] {
  const isMet = (name: keyof OwnerOptions): boolean =>
    wanted[name] === given[name] || (name === 'sync' && given.sync === 'durable');
  return NAMES.filter((name) => wanted[name] !== undefined && !isMet(name));
}

/** Covers where backups go, who can read them, and how far back they reach. */
function fingerprintOf({ to, publicKey, continuous, keep }: ResolvedBackup): string {
  const place = to.includes('://') ? to.split('?')[0] : resolve(to);
  const text = JSON.stringify([place, publicKey.toSorted(), continuous, keep]);
  return createHash('sha256').update(text).digest('hex');
}
