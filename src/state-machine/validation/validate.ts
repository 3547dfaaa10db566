/**
 * Validates an operation before it is proposed, so that its sender gets an early error. Safety
 * never depends on this check.
 */

import { QuorliteError } from '../../util/error.ts';
import { ByteReader } from '../../wire/bytes.ts';
import { lockUnsupported } from '../../wire/held-lock.ts';
import { SET } from '../../wire/modules/cache.ts';
import { hasCalls, isStep, lockOffset } from '../../wire/operation.ts';
import * as Since from '../../wire/since.ts';
import { carriedOperation } from '../../wire/transaction-steps.ts';
import type { Features } from '../features.ts';
import { type EncodedContent, readArguments } from '../modules/cache/encoded.ts';
import { maxValueBytes, refuseLargeValue } from '../modules/cache/rules.ts';
import { refuseCalls } from '../modules/dispatch.ts';
import type { ClusterSettings } from '../settings/settings.ts';
import { refuseMalformed } from './well-formed.ts';

/**
 * Throws `BAD_REQUEST` for a malformed operation, `ENTRY_TOO_LARGE` above `entryBytes` or a cache's limit,
 * and `NOT_SUPPORTED` if it needs a higher feature level than `level`.
 */
export function validateOperation(
  features: Features,
  given: Uint8Array,
  settings: ClusterSettings,
  level: number,
): void {
  const body = carriedOperation(given);
  if (body.length > settings.entryBytes) {
    throw new QuorliteError(
      'ENTRY_TOO_LARGE',
      `the operation has ${body.length} bytes, but a log entry can hold at most ${settings.entryBytes}`,
      { hint: 'send it in smaller pieces, or raise the cluster setting entryBytes' },
    );
  }
  if (lockOffset(body, 0) > 0) {
    if (level < Since.fencedWrites) throw lockUnsupported();
    refuseMalformed(features, body);
  }
  if (isStep(body[0])) return;
  if (hasCalls(body, 0)) refuseCalls(body, level);
  else refuseMalformed(features, body);
  // A value that no cache takes would cross the network and be logged by every node, only to be refused.
  if (body[0] === SET.code && body.length > maxValueBytes({ settings })) {
    const [, , value] = readArguments(new ByteReader(body, 1), true) as unknown[];
    refuseLargeValue(value as EncodedContent, { settings });
  }
}
