/** What the code of live and cached queries, which is loaded late, gets from the client: bundlers would make a third file of what both import. */
import type { QuorliteError } from '../../wire/error.ts';
import type { Driver } from '../driver.ts';
import type { toArrays, toObjects } from '../rows.ts';

/** See the file's comment. */
export interface Tools {
  readonly driver: Driver;
  readonly toObjects: typeof toObjects;
  readonly toArrays: typeof toArrays;
  readonly QuorliteError: typeof QuorliteError;
  /** The error as it is told when a node is too old for the operation with this name. */
  told(error: QuorliteError, name: string): QuorliteError;
}
