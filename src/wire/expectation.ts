/** What `expect` of a statement in a transaction may ask for (rows, changed rows), and its bytes. */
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

/** What a statement may be expected to do. */
export const EXPECTATIONS = ['rows', 'rowsAffected', 'minRows', 'minRowsAffected'] as const;

/** Its bytes. */
export const EXPECTATION: Layout<Expectation> = /* @__PURE__ */ flagged<Expectation>(
  { rows: 1, rowsAffected: 2, minRows: 4, minRowsAffected: 8 },
  { rows: UINT, rowsAffected: UINT, minRows: UINT, minRowsAffected: UINT },
);
