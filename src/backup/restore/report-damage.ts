/** Records the damage that a reader of a backup finds, so that the leader reports it and takes a full backup. */
import type { Platform } from '../../platform/contract.ts';
import { amendError, asQuorliteError } from '../../util/error.ts';
import { damageIn, recordGap } from '../format/gap-records.ts';
import { isDamage } from '../format/object.ts';
import type { BackupStore } from '../stores/contract.ts';

export interface DamageOptions {
  readonly store: BackupStore;
  readonly platform: Pick<Platform, 'clock'>;
  /** Called after damage was recorded. Otherwise the leader finds the record within a minute. */
  readonly damageRecorded?: (() => void) | undefined;
}

/** Runs `read`, which throws `CORRUPT` for damage, or appends it to `warnings` if it can continue. */
export async function reportingDamage<T>(
  options: DamageOptions,
  read: (warnings: string[]) => Promise<T>,
): Promise<T> {
  const warnings: string[] = [];
  const result = await read(warnings).catch(async (error: unknown) => {
    const failure = await record(
      options,
      isDamage(error) ? [...warnings, error.message] : warnings,
    );
    if (failure === '' || !isDamage(error)) throw error;
    throw amendError(error, { message: `${error.message}; ${failure}` });
  });
  const failure = await record(options, warnings);
  if (failure !== '') warnings.push(failure);
  return result;
}

/** Returns a message for the caller if that fails, as with read-only access; otherwise ''. */
async function record(options: DamageOptions, messages: readonly string[]): Promise<string> {
  const found = damageIn(messages);
  if (found.length === 0) return '';
  const foundAt = Math.floor(options.platform.clock.wallMs());
  try {
    for (const gap of found) await recordGap(options.store, gap, { problem: gap.problem, foundAt });
  } catch (error) {
    const { code } = asQuorliteError(error);
    return `the damage could not be recorded in the store (${code}), so run quorlite backup create yourself`;
  }
  options.damageRecorded?.();
  return '';
}
