/**
 * The steps that remove parts of deleted rows from one table (decision 0063). Feature level 5. A step is an upload with the
 * reserved head, whose `user` is the step as JSON. Its only outcome is the result as JSON.
 */
import { ByteReader, malformed } from './bytes.ts';
import { encode, TEXT } from './layout.ts';
import type { Operation } from './operation.ts';
import type { OperationResult } from './result.ts';
import { ERASING_HEAD, OUTCOMES, type UploadHead } from './upload.ts';
import { resultBlob } from './upload-results.ts';

export interface CleaningStep {
  /**
   * `usage` needs feature level 6. The last three belong to an engine change (`steps/engine-change/repairs.ts`), and need
   * level 7, or level 8 for `mark`.
   */
  readonly kind:
    | 'fts5'
    | 'rtree'
    | 'geopoly'
    | 'samples'
    | 'uploads'
    | 'usage'
    | 'reindex'
    | 'rewrite'
    | 'mark';
  readonly table: string;
  /** From the result of the previous step. */
  readonly after?: readonly (string | number)[] | undefined;
}

export interface CleaningResult {
  /** Absent after the last step. */
  readonly after?: readonly (string | number)[];
  /** Whether the table has data that expires later. */
  readonly isPending?: boolean;
}

export function cleaningOperation(step: CleaningStep): Operation {
  return { op: 'upload', head: { ...ERASING_HEAD, user: JSON.stringify(step) }, writes: [] };
}

/** Throws `BAD_REQUEST`. */
export function readCleaningStep({ user }: UploadHead): CleaningStep {
  try {
    const { kind, table, after } = JSON.parse(user);
    const isKey = (value: unknown): boolean => ['string', 'number'].includes(typeof value);
    if (typeof table === 'string' && (after?.every(isKey) ?? true)) return { kind, table, after };
  } catch {
    // Reported below.
  }
  throw malformed('a cleaning step');
}

export function encodeCleaningResult(result: CleaningResult): Uint8Array {
  return encode(TEXT, JSON.stringify(result));
}

export function readCleaningResult(result: OperationResult): CleaningResult {
  const [outcome] = OUTCOMES.read(new ByteReader(resultBlob(result)));
  return JSON.parse(TEXT.read(new ByteReader(outcome!)));
}
