import { callName } from '../../src/wire/modules/operations.ts';
import type { DecodedOperation } from '../../src/wire/operation.ts';
import { describeOperation } from '../../ui/kit/describe-operation.ts';

/** A one-line description of a decoded log operation. */
export function describeDecodedOperation(operation: DecodedOperation): string {
  if (operation.op === 'call') return callName(operation.code);
  return describeOperation(operation);
}
