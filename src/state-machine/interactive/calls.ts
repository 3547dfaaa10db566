/** Validates a module operation that a transaction adds to its commit. It runs only when that commit is applied. */
import { ByteReader, malformed } from '../../wire/bytes.ts';
import { commitCallsUnsupported } from '../../wire/commit-calls.ts';
import * as Cache from '../../wire/modules/cache.ts';
import * as Counters from '../../wire/modules/counters.ts';
import { moduleOperation } from '../../wire/modules/operations.ts';
import { PUBLISH } from '../../wire/modules/topics/operations.ts';
import { readStatement } from '../../wire/operation-reader.ts';
import * as Since from '../../wire/since.ts';
import { maxValueBytes } from '../modules/cache/rules.ts';
import { refuseCall } from '../modules/dispatch.ts';
import { maxEventBytes } from '../modules/topics/state.ts';
import type { ClusterSettings } from '../settings/settings.ts';

export interface CommitCall {
  /** The operation, encoded as in a `txn`. */
  readonly bytes: Uint8Array;
  /** Whether the state of its module could make it fail the commit. */
  readonly mayFail: boolean;
}

/** Copies `encoded`. Throws `BAD_REQUEST` and `NOT_SUPPORTED`. */
export function checkedCall(
  encoded: Uint8Array,
  settings: ClusterSettings,
  level: number,
): CommitCall {
  if (level < Since.commitCalls) throw commitCallsUnsupported();
  const input = new ByteReader(encoded);
  const { call, sql: name, params, expect } = readStatement(input);
  input.finish();
  if (!call || expect || moduleOperation(name)?.role !== 'write')
    throw malformed('operation of a commit');
  refuseCall(name, params, level);
  const isSafe = cannotFail(name, params as readonly unknown[], encoded.length, settings);
  return { bytes: new Uint8Array(encoded), mayFail: !isSafe };
}

/** Adding to a counter can overflow, and creating one can exceed the setting `counters`. */
function cannotFail(
  name: string,
  args: readonly unknown[],
  bytes: number,
  settings: ClusterSettings,
): boolean {
  switch (name) {
    case PUBLISH.name:
      return bytes <= maxEventBytes(settings);
    case Cache.SET.name: {
      const [, , , , onlyIf = null] = args;
      return onlyIf === null && bytes <= maxValueBytes({ settings });
    }
    case Cache.DELETE.name: {
      const [, , onlyIf = null] = args;
      return onlyIf === null;
    }
    default:
      return name === Cache.CLEAR.name || name === Counters.DELETE.name;
  }
}
