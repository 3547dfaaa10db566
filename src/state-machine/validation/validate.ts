/**
 * Validates an operation before it is proposed, so that its sender gets an early error. Safety
 * never depends on this check.
 */

import { NAME_WORK_MIN_LENGTH } from '../../sql/cost.ts';
import { QuorliteError } from '../../util/error.ts';
import { ByteReader } from '../../wire/bytes.ts';
import { releaseOf } from '../../wire/feature-level.ts';
import { lockUnsupported } from '../../wire/held-lock.ts';
import { SET } from '../../wire/modules/cache.ts';
import { hasCalls, isStep, lockOffset, Op } from '../../wire/operation.ts';
import { decodeOperation } from '../../wire/operation-reader.ts';
import * as Since from '../../wire/since.ts';
import { carriedOperation } from '../../wire/transaction-steps.ts';
import { type Features, featureOperationAt } from '../features.ts';
import { type EncodedContent, readArguments } from '../modules/cache/encoded.ts';
import { maxValueBytes, refuseLargeValue } from '../modules/cache/rules.ts';
import { refuseCalls } from '../modules/dispatch.ts';
import { refuseLoosened, refuseManyNames } from '../replay/validation.ts';
import type { ClusterSettings } from '../settings/settings.ts';
import { refuseMalformed } from './well-formed.ts';

/**
 * Throws `BAD_REQUEST` for a malformed operation, `ENTRY_TOO_LARGE` above `entryBytes` or a cache's limit,
 * `SQL_NOT_ALLOWED` for a script that would lose rows at feature level `level` or is too slow to
 * compile, and `NOT_SUPPORTED`
 * if it needs a higher level.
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
  const operation = featureOperationAt(features, body, 0);
  if (operation !== undefined && level < operation.since)
    throw operation.unsupported(releaseOf(operation.since));
  if (body[0] === Op.pages && level < Since.pageCommits)
    throw new QuorliteError(
      'NOT_SUPPORTED',
      `a commit of pages needs ${releaseOf(Since.pageCommits)} on all nodes`,
      { hint: 'finish the upgrade, so that the cluster reaches feature level 5' },
    );
  if (lockOffset(body, 0) > 0) {
    if (level < Since.fencedWrites) throw lockUnsupported();
    refuseMalformed(features, body);
  }
  if (isStep(body[0])) {
    if (level < Since.interactiveTransactions)
      throw new QuorliteError(
        'NOT_SUPPORTED',
        `begin needs ${releaseOf(Since.interactiveTransactions)} on all nodes`,
      );
  } else if (hasCalls(body, 0)) refuseCalls(body, level);
  else if (level < Since.emulatedPragmas && body[0] === Op.batch)
    refuseLoosened(decodeOperation(body));
  else refuseMalformed(features, body);
  // A value that no cache takes would cross the network and be logged by every node, only to be refused.
  if (body[0] === SET.code && body.length > maxValueBytes({ settings })) {
    const [, , value] = readArguments(new ByteReader(body, 1), true) as unknown[];
    refuseLargeValue(value as EncodedContent, { settings });
  }
  if (level < Since.nameLimits && body.length >= NAME_WORK_MIN_LENGTH) refuseManyNames(body);
}
