/**
 * `unicode_lower`, `unicode_upper` and `casefold`: Unicode's full, language-independent case
 * mappings. They use pinned tables, because those of the runtimes differ. Bytes that are not valid
 * UTF-8 are left unchanged.
 */
import { type Extension, type ScalarFunction, spend } from '../sqlite/extension.ts';
import type { LinkedInstance } from '../sqlite/linked-instance.ts';
import { CASE_IGNORABLE, CASED, FOLD, LOWER, UPPER } from './case-tables.ts';
import { argumentBytes, codePointAt, resultBytes, utf8Length } from './values.ts';

/** In bytes for `spend`: per call, and per byte of the argument. */
const COST = { call: 96, byte: 2 } as const;
/** The most bytes of result per byte of argument, as for `ΐ` in upper case. */
const GROWTH_MAX = 3;
const CAPITAL_SIGMA = 0x3a3;

const encoder = new TextEncoder();
const FINAL_SIGMA = encoder.encode('ς');

type Table = ReadonlyMap<number, Uint8Array>;
const tables = new Map<string, Table>();

export function unicodeCase(linked: LinkedInstance): Extension {
  const { instance } = linked;
  const mappings = { unicode_lower: LOWER, unicode_upper: UPPER, casefold: FOLD };
  const functions = Object.entries(mappings).map(
    ([name, runs]): ScalarFunction => ({
      name,
      args: 1,
      isDeterministic: true,
      call(context, _argc, argv) {
        const text = argumentBytes(instance, argv, 1)?.[0];
        if (text === undefined) return;
        spend(linked, COST.call + COST.byte * text.length);
        resultBytes(instance, context, mapCase(text, runs), 'text');
      },
    }),
  );
  return { functions };
}

function mapCase(text: Uint8Array, runs: string): Uint8Array {
  const table = tableOf(runs);
  const out = new Uint8Array(GROWTH_MAX * text.length);
  let length = 0;
  for (let at = 0; at < text.length;) {
    const point = codePointAt(text, at);
    const end = at + utf8Length(point);
    const isFinal = point === CAPITAL_SIGMA && runs === LOWER && endsWord(text, at, end);
    const mapped = isFinal ? FINAL_SIGMA : table.get(point);
    if (mapped === undefined) for (let i = at; i < end; i++) out[length++] = text[i]!;
    else for (const byte of mapped) out[length++] = byte;
    at = end;
  }
  return out.subarray(0, length);
}

/** Unicode's `Final_Sigma` condition. Each scan stops at the next sigma, so the total is linear. */
function endsWord(text: Uint8Array, start: number, end: number): boolean {
  const [cased, ignorable] = [tableOf(CASED), tableOf(CASE_IGNORABLE)];
  let before = -1;
  for (let to = start; to > 0; to -= utf8Length(before)) {
    let from = to - 1;
    while (from > 0 && to - from < 4 && (text[from]! & 0xc0) === 0x80) from--;
    before = codePointAt(text, from);
    if (from + utf8Length(before) !== to) return false;
    if (!ignorable.has(before)) break;
  }
  if (ignorable.has(before) || !cased.has(before)) return false;
  for (let at = end; at < text.length;) {
    const after = codePointAt(text, at);
    if (!ignorable.has(after)) return !cased.has(after);
    at += utf8Length(after);
  }
  return true;
}

/** Decodes a table of `case-tables.ts` on first use. */
function tableOf(runs: string): Table {
  const known = tables.get(runs);
  if (known !== undefined) return known;
  const table = new Map<number, Uint8Array>();
  let start = 0;
  for (const run of runs.split(' ')) {
    const numbers = run.split(',').map((digits) => Number.parseInt(digits, 36));
    const [gap, count, stride, distance, ...rest] = numbers as [number, number, number, number];
    start += gap;
    for (let point = start; point < start + count * stride; point += stride) {
      table.set(point, encoder.encode(String.fromCodePoint(point + distance, ...rest)));
    }
  }
  tables.set(runs, table);
  return table;
}
