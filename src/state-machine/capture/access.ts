/** Reports the tables and columns that a statement would access on a device's overlay. */
import { type Access, accessOf } from '../../../wasm/sqlite/access.ts';
import { isCrash } from '../database/errors.ts';
import type { Reads } from '../reads/reads.ts';

export type { Access };

export function accessIn({ pool }: Reads, sql: string): Access {
  try {
    return accessOf(pool.instant(), sql);
  } catch (error) {
    if (!isCrash(error)) throw error;
    pool.crashed();
    return { written: [], columns: null };
  }
}
