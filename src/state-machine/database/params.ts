/**
 * Binds parameter values to a statement.
 *
 * An array fills plain `?` in order, and `?n` and `$n` by number. An object fills names, with or
 * without their prefix. Every parameter needs a value and every value a parameter (`BAD_REQUEST`).
 */
import type { Statement } from '../../../wasm/engine.ts';
import { badRequest, type QuorliteError } from '../../util/error.ts';
import { type ByteReader, malformed } from '../../wire/bytes.ts';
import {
  type BoundValue,
  PARAMS_NAMED,
  PARAMS_NONE,
  PARAMS_POSITIONAL,
  type Params,
  type Ref,
  readInput,
  type SqlValue,
  TAG_BLOB,
  TAG_INT64,
  TAG_NEGATIVE,
  TAG_NULL,
  TAG_POSITIVE,
  TAG_REAL,
  TAG_REF,
  TAG_TEXT,
} from '../../wire/value.ts';
import { hasPlainParameter } from './sql-text.ts';

/**
 * Looks up a value from an earlier statement of the same transaction, and whether it is a REAL that looks like an INTEGER.
 * Throws `BAD_REQUEST`, `NO_ROWS`.
 */
export type RefReader = (ref: Ref) => { readonly value: SqlValue; readonly wholeReal: boolean };

/** The parameters of one statement. */
export interface ParamShape {
  /** The largest parameter index. */
  readonly count: number;
  /** Required length of an array of values; -1 if the parameters are named. */
  readonly arity: number;
  /** Value i goes to parameter i + 1. */
  readonly direct: boolean;
  /** Parameters that value i of an array goes to, when not direct. */
  readonly targets: readonly (readonly number[])[];
  /** Parameters by name, with and without prefix. */
  readonly names: ReadonlyMap<string, readonly number[]>;
  /** Parameters that have a name. */
  readonly named: readonly number[];
  /** Has a plain `?`, which an object cannot fill. */
  readonly plain: boolean;
  /** Mixes plain `?` with `?n` or `$n`, so that the numbering would depend on their order. */
  readonly mixed: boolean;
  /** Whether a name such as `$a(;)` could hide the rest of the statement from the engine host's checks. */
  readonly hasDelimiter: boolean;
}

/** A numbered parameter. Beyond `LARGEST_NUMBER`, as in `$99999`, it is a name. */
const NUMBERED = /^[?$]([1-9][0-9]{0,4})$/;
/** Characters that the engine host reads as the end of a statement, or the start of a quote or comment. */
const DELIMITER = /[;'"`[]|--|\/\*/;
/** `SQLITE_LIMIT_VARIABLE_NUMBER`. */
const LARGEST_NUMBER = 32_766;

/** The shape depends only on the SQL, so it can be cached. */
export function shapeOf(statement: Statement, sql: string): ParamShape {
  const count = statement.parameterCount;
  const names = new Map<string, number[]>();
  const targets: number[][] = [];
  const named: number[] = [];
  let numbered = true;
  for (let index = 1; index <= count; index++) {
    const name = statement.parameterName(index);
    if (name === null) continue;
    named.push(index);
    for (const key of [name, name.slice(1)]) push(names, key, index);
    const number = numberOf(name);
    if (number === 0) numbered = false;
    else (targets[number - 1] ??= []).push(index);
  }
  const plain = named.length === 0 ? count > 0 : hasPlainParameter(sql);
  const arity = named.length === 0 ? count : numbered && !plain ? targets.length : -1;
  return {
    count,
    arity,
    direct:
      named.length === 0 || targets.every((list, i) => list.length === 1 && list[0] === i + 1),
    targets: Array.from(targets, (list) => list ?? []),
    names,
    named,
    plain,
    mixed: plain && named.some((index) => numberOf(statement.parameterName(index)!) > 0),
    hasDelimiter: [...names.keys()].some((name) => DELIMITER.test(name)),
  };
}

function numberOf(name: string): number {
  const number = Number(NUMBERED.exec(name)?.[1] ?? 0);
  return number <= LARGEST_NUMBER ? number : 0;
}

function push(map: Map<string, number[]>, key: string, index: number): void {
  const list = map.get(key);
  if (list === undefined) map.set(key, [index]);
  else if (list.at(-1) !== index) list.push(index);
}

/**
 * Binds the parameters encoded at `input`, and returns the number of bytes read. Without `refs`, a
 * `$ref` is rejected.
 */
export function bindEncoded(
  statement: Statement,
  shape: ParamShape,
  input: ByteReader,
  refs: RefReader | null,
): number {
  const start = input.at;
  const tag = input.u8();
  if (tag === PARAMS_NONE) {
    if (shape.count > 0) throw wrongCount(shape, 0);
    return 1;
  }
  const count = input.uint();
  if (tag === PARAMS_POSITIONAL) {
    if (count !== shape.arity) throw arrayError(shape, count);
    for (let i = 0; i < count; i++) {
      if (shape.direct) bindOne(statement, i + 1, input, refs);
      else bindTargets(statement, shape.targets[i]!, input, refs);
    }
  } else if (tag === PARAMS_NAMED) {
    const binding = new NamedBinding(shape);
    for (let i = 0; i < count; i++) {
      bindTargets(statement, binding.targets(input.text()), input, refs);
    }
    binding.finish();
  } else {
    throw malformed(`params tag ${tag}`);
  }
  return input.at - start;
}

/** Binds the parameters of a read. Returns their approximate size in bytes. */
export function bindValues(
  statement: Pick<Statement, 'bind'>,
  shape: ParamShape,
  params: Params<BoundValue> | undefined,
): number {
  if (params === undefined) {
    if (shape.count > 0) throw wrongCount(shape, 0);
    return 0;
  }
  let bytes = 0;
  if (Array.isArray(params)) {
    if (params.length !== shape.arity) throw arrayError(shape, params.length);
    for (let i = 0; i < params.length; i++) {
      if (shape.direct) bytes += bindValue(statement, i + 1, params[i]);
      else for (const index of shape.targets[i]!) bytes += bindValue(statement, index, params[i]);
    }
    return bytes;
  }
  const named = params as { readonly [name: string]: BoundValue };
  const binding = new NamedBinding(shape);
  for (const name of Object.keys(named)) {
    for (const index of binding.targets(name)) bytes += bindValue(statement, index, named[name]!);
  }
  binding.finish();
  return bytes;
}

export function bindValue(
  statement: Pick<Statement, 'bind'>,
  index: number,
  value: BoundValue,
): number {
  if (typeof value === 'number' && Number.isNaN(value)) throw notANumber();
  statement.bind(index, value);
  return typeof value === 'string' || value instanceof Uint8Array ? value.length : 8;
}

function notANumber(): QuorliteError {
  return badRequest('NaN has no place in SQL; pass null');
}

function arrayError(shape: ParamShape, count: number): QuorliteError {
  if (shape.mixed) {
    return badRequest('plain ? and numbered parameters cannot be mixed');
  }
  if (shape.arity < 0) {
    return badRequest(
      `the parameters have names (${[...shape.names.keys()].filter(hasPrefix).join(', ')}): pass an object`,
    );
  }
  return wrongCount(shape, count);
}

function hasPrefix(name: string): boolean {
  return /^[:@$?]/.test(name);
}

function wrongCount(shape: ParamShape, given: number): QuorliteError {
  const wanted = shape.arity < 0 ? shape.named.length : shape.arity;
  return badRequest(
    `the statement has ${wanted} parameter${wanted === 1 ? '' : 's'}, ${given} given`,
  );
}

/** Checks that each named parameter gets exactly one value. */
class NamedBinding {
  readonly #shape: ParamShape;
  readonly #bound: Uint8Array;

  constructor(shape: ParamShape) {
    if (shape.mixed) {
      throw badRequest('plain ? and numbered parameters cannot be mixed');
    }
    if (shape.plain) throw badRequest('a plain ? has no name: pass an array');
    this.#shape = shape;
    this.#bound = new Uint8Array(shape.count + 1);
  }

  targets(name: string): readonly number[] {
    const targets = this.#shape.names.get(name);
    if (targets === undefined) {
      throw badRequest(`the statement has no parameter named ${name}`);
    }
    for (const index of targets) {
      if (this.#bound[index] === 1) {
        throw badRequest(`parameter ${name} is given twice`);
      }
      this.#bound[index] = 1;
    }
    return targets;
  }

  finish(): void {
    for (const index of this.#shape.named) {
      if (this.#bound[index] === 1) continue;
      const name = [...this.#shape.names].find(([, list]) => list.includes(index))![0];
      throw badRequest(`no value given for parameter ${name}`);
    }
  }
}

/** Binds the value at `input` to each of `targets`. */
function bindTargets(
  statement: Statement,
  targets: readonly number[],
  input: ByteReader,
  refs: RefReader | null,
): void {
  if (targets.length === 0) readInput(input);
  const start = input.at;
  for (const index of targets) {
    input.at = start;
    bindOne(statement, index, input, refs);
  }
}

/** Binds the value at `input` to parameter `index`. */
export function bindOne(
  statement: Statement,
  index: number,
  input: ByteReader,
  refs: RefReader | null,
): void {
  switch (input.u8()) {
    case TAG_NULL:
      statement.bindNull(index);
      return;
    case TAG_POSITIVE:
      statement.bindInteger(index, input.uint());
      return;
    case TAG_NEGATIVE:
      statement.bindInteger(index, -input.uint());
      return;
    case TAG_INT64:
      statement.bindBigint(index, input.int64());
      return;
    case TAG_REAL:
      bindReal(statement, index, input.f64());
      return;
    case TAG_TEXT: {
      const length = input.uint();
      const start = input.at;
      input.skip(length);
      statement.bindTextBytes(index, input.bytes, start, start + length);
      return;
    }
    case TAG_BLOB:
      statement.bindBlob(index, input.blob());
      return;
    case TAG_REF:
      input.at--;
      bindRef(statement, index, readInput(input) as Ref, refs);
      return;
    default:
      throw malformed(`value tag at ${input.at - 1}`);
  }
}

function bindReal(statement: Statement, index: number, value: number): void {
  if (Number.isNaN(value)) throw notANumber();
  statement.bindReal(index, value);
}

function bindRef(statement: Statement, index: number, ref: Ref, refs: RefReader | null): void {
  if (refs === null) {
    throw badRequest('a $ref is allowed in a transaction only');
  }
  const { value, wholeReal } = refs(ref);
  if (wholeReal) statement.bindReal(index, value as number);
  else statement.bind(index, value);
}

/** Larger bindings are cleared after the run, because a cached statement would retain them. */
export const RETAINED_BYTES = 4096;
