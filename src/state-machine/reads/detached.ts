/** Parameters of reads that run in another thread. */
import type { BoundValue, Params } from '../../wire/value.ts';
import { bindValues, type ParamShape } from '../database/params.ts';

/** The values of a statement's parameters by number. Throws `BAD_REQUEST`. */
export function valuesOf(shape: ParamShape, params: Params<BoundValue> | undefined): BoundValue[] {
  const values = new Array<BoundValue>(shape.count).fill(null);
  const bind = (index: number, value: BoundValue): void => {
    values[index - 1] = value instanceof Uint8Array ? ownBytes(value) : value;
  };
  bindValues({ bind }, shape, params);
  return values;
}

/** Copies a view, because posting it would clone its whole buffer. */
function ownBytes(bytes: Uint8Array): Uint8Array {
  return bytes.length === bytes.buffer.byteLength ? bytes : bytes.slice();
}
