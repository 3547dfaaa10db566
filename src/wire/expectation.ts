/** The `expect` option of a statement in a transaction, and its encoding. */
import { flagged, type Layout, UINT } from './layout.ts';

/** Conditions on the result of a statement in a transaction. If one fails, the transaction rolls back with `EXPECTATION_FAILED`. */
export interface Expectation {
  /** Exact number of rows returned. */
  readonly rows?: number | undefined;
  /** Exact number of rows changed. */
  readonly rowsAffected?: number | undefined;
  /** Minimum number of rows returned. */
  readonly minRows?: number | undefined;
  /** Minimum number of rows changed. */
  readonly minRowsAffected?: number | undefined;
}

export const EXPECTATIONS = ['rows', 'rowsAffected', 'minRows', 'minRowsAffected'] as const;

export const EXPECTATION: Layout<Expectation> = /* @__PURE__ */ flagged<Expectation>(
  { rows: 1, rowsAffected: 2, minRows: 4, minRowsAffected: 8 },
  { rows: UINT, rowsAffected: UINT, minRows: UINT, minRowsAffected: UINT },
);
