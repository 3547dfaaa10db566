/** The operations of offline writes and shared data, with their rules. */

import type { SqlError, Writer } from '../../../../wasm/engine.ts';
import { Inspector } from '../../../../wasm/sqlite/inspector.ts';
import { publicError } from '../../../state-machine/database/errors.ts';
import type { CommandContext } from '../../../state-machine/database/executor.ts';
import type { FeatureOperation } from '../../../state-machine/features.ts';
import { isLargeOperation } from '../../../state-machine/validation/own-entry.ts';
import { amendError, type QuorliteError } from '../../../util/error.ts';
import { SHARING_TABLE } from '../../../wire/action-tables.ts';
import { runAction } from './action.ts';
import { runShare } from './stored-rules.ts';
import { runUpload } from './upload.ts';
import { runUserUpload } from './user-upload.ts';

export const UPLOAD_OPERATION: FeatureOperation = {
  needsOwnEntry: isLargeOperation,
  run: runUpload,
};

export const SHARE_OPERATION: FeatureOperation = {
  needsOwnEntry: () => true,
  run: runShare,
};

export const ACTION_OPERATION: FeatureOperation = {
  run: runAction,
  onLimit: onUserLimit,
};

export const USER_UPLOAD_OPERATION: FeatureOperation = {
  needsOwnEntry: isLargeOperation,
  run: runUserUpload,
  onLimit: onUserLimit,
};

/** A user gets only the ordinary budget. If others may have used it up, the write runs again alone, with the same steps. */
function onUserLimit(
  context: CommandContext,
  error: SqlError,
  isOwnLimit: boolean,
): QuorliteError | undefined {
  if (isOwnLimit) return amendError(publicError(error), { hint: undefined });
  // Only the leader would see that run fail, so every replica charges for it in advance.
  context.meter?.afterAttempt(0);
  return undefined;
}

/** The fence needs the engine to report each changed row. */
export function missingForSharing(writer: Writer, objects: readonly string[]): string | undefined {
  const isShared = objects.includes(SHARING_TABLE);
  return isShared && !new Inspector(writer).reportsRows ? 'shared data' : undefined;
}
