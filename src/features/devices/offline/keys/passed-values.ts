/** The values that the application has put into a write, as parameters or literals, also inside JSON. */
import { bytesToHex } from '@noble/hashes/utils.js';
import { Op, type Statement } from '../../../../wire/operation.ts';
import type { Ref } from '../../../../wire/value.ts';
import { stringsIn } from '../insert-syntax.ts';
import { paramsOf, statementsOf } from '../write-forms.ts';

/** An integer that is not a limit, or part of a word, a UUID or a numbered parameter. */
const INTEGER = /(?<![\w?$.-]|limit )-?\d+(?![\w-])/gi;
const JSON_STRING = /(?<=")[^"]+(?=")/g;
/** Longer keys are compared by their start. */
const KEY_LENGTH = 256;

/** Equal for the values that a column's affinity or collation can make equal. */
export function keyText(value: unknown): string {
  if (value instanceof Uint8Array) return bytesToHex(value.subarray(0, KEY_LENGTH));
  const text = `${(value as { $real?: number } | null)?.$real ?? value}`;
  return text.slice(0, KEY_LENGTH).toLowerCase();
}

/** The `keyText` of a value and, for JSON, of its parts. */
export function textsIn(value: unknown): string[] {
  if (value === null || value === undefined) return [];
  if (typeof value !== 'string' || !/^\s*[[{]/.test(value)) return [keyText(value)];
  return [value, ...(value.match(INTEGER) ?? []), ...(value.match(JSON_STRING) ?? [])].map(keyText);
}

/** Everything is computed on demand, because a rebase rarely needs it. */
export class PassedValues {
  readonly #operation: Uint8Array;
  #statements: readonly Statement[] | undefined;
  #params: ReadonlySet<string> | undefined;
  #all: ReadonlySet<string> | undefined;
  #hasRefs: boolean | undefined;

  constructor(operation: Uint8Array, statements?: readonly Statement[]) {
    this.#operation = operation;
    this.#statements = statements;
  }

  get statements(): readonly Statement[] {
    return (this.#statements ??= statementsOf(this.#operation));
  }

  get params(): ReadonlySet<string> {
    return (this.#params ??= new Set(paramsOf(this.statements).flatMap(textsIn)));
  }

  get all(): ReadonlySet<string> {
    return (this.#all ??= new Set([...this.params, ...this.statements.flatMap(literalsIn)]));
  }

  get hasRefs(): boolean {
    return (this.#hasRefs ??=
      this.#operation[0] === Op.txn &&
      paramsOf(this.statements).some((value) => (value as Ref | null)?.$ref));
  }
}

function literalsIn({ sql }: Statement): string[] {
  const strings = sql.includes("'") ? stringsIn(sql) : [];
  const blobs = sql.match(/(?<=\bx')\w+/gi) ?? [];
  return [...(sql.match(INTEGER) ?? []), ...strings, ...blobs].flatMap(textsIn);
}
