/**
 * Charges the bytes that LIKE and other built-in functions scan to the statement's step budget.
 * Otherwise `v LIKE '%aaa…b'` on 2 MB would take over a second without allocating, and a thousand
 * of them would count as one step. A trampoline wraps each function and calls the original, so
 * results and optimizations do not change.
 *
 * SQLite has no API for this, so its function definitions are patched in memory, at the addresses
 * from `find-definitions.ts`.
 */
import { assert } from '../../src/util/assert.ts';
import { WORD } from './control.ts';
import type { Pointer } from './exports.ts';
import type { Instance } from './instance.ts';

/**
 * `original` is the function's index in the function table. `calls` are the addresses of the
 * pointers to patch.
 */
export interface WrappedFunction {
  readonly trampoline: string;
  readonly original: number;
  readonly calls: readonly Pointer[];
}

export function installWrapped(instance: Instance, wrapped: readonly WrappedFunction[]): void {
  wrapped.forEach(({ trampoline, original, calls }, i) => {
    instance.setWord(WORD.wrapped + i, original);
    const index = instance.callback(trampoline);
    for (const at of calls) {
      assert(instance.i32[at >> 2] === original, () => `${trampoline} is not where it was`);
      instance.i32[at >> 2] = index;
    }
  });
}
