/** Runs an application's JavaScript functions in reads. They exist only on that node's readers. */
import type { ReadFunction, ReadFunctions } from '../engine.ts';
import { CHARGE_BYTES } from '../limits.ts';
import type { Pointer } from '../sqlite/exports.ts';
import { type ScalarFunction, SqlFailure, spend } from '../sqlite/extension.ts';
import type { Instance } from '../sqlite/instance.ts';
import type { LinkedInstance } from '../sqlite/linked-instance.ts';
import { argumentAt, readValue, resultBytes } from './values.ts';

/** Longer messages of exceptions are truncated. */
const MESSAGE_UNITS = 1000;

const encoder = new TextEncoder();

export function localFunctions(linked: LinkedInstance, functions: ReadFunctions): ScalarFunction[] {
  const { instance } = linked;
  return Object.entries(functions).map(([name, run]) => ({
    name,
    args: -1,
    isDeterministic: false,
    isDirectOnly: true,
    call(context, argc, argv) {
      const args = Array.from({ length: argc }, (_, i) =>
        readValue(instance, argumentAt(instance, argv, i)),
      );
      let result: ReturnType<ReadFunction>;
      try {
        result = run(...args);
      } catch (error) {
        throw new SqlFailure(`${name}() failed: ${messageOf(error).slice(0, MESSAGE_UNITS)}`);
      }
      setResult(instance, context, name, result);
      // Its duration is unknown, so the deadline is checked after every call.
      spend(linked, CHARGE_BYTES);
    },
  }));
}

function setResult(instance: Instance, context: Pointer, name: string, result: unknown): void {
  const { x } = instance;
  if (result === null || result === undefined) return;
  if (typeof result === 'string') {
    resultBytes(instance, context, encoder.encode(result), 'text');
  } else if (result instanceof Uint8Array) {
    resultBytes(instance, context, result, 'blob');
  } else if (
    typeof result === 'number' &&
    (!Number.isSafeInteger(result) || Object.is(result, -0))
  ) {
    x.sqlite3_result_double(context, result);
  } else if (typeof result === 'number' || typeof result === 'boolean') {
    x.sqlite3_result_int64(context, BigInt(result));
  } else if (typeof result === 'bigint' && BigInt.asIntN(64, result) === result) {
    x.sqlite3_result_int64(context, result);
  } else if (result instanceof Promise) {
    // Otherwise a rejection would end the process.
    result.catch(() => {});
    throw new SqlFailure(`${name}() returned a promise: a function in SQL must be synchronous`);
  } else {
    throw new SqlFailure(
      `${name}() returned an unsupported ${typeof result}: return null, a boolean, a number, a 64-bit bigint, a string or a Uint8Array`,
    );
  }
}

/** Anything may be thrown, including a value that cannot be converted to a string. */
function messageOf(error: unknown): string {
  try {
    return String(error instanceof Error ? error.message : error);
  } catch {
    return 'unknown error';
  }
}
