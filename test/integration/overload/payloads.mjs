/** Generators of JSON, SQL and binary frames that are expensive to parse, compile, run or encode. */

import * as StreamFrame from '../../../dist/src/wire/stream/frames.js';
import { writeQueryHeader } from '../../../dist/src/wire/stream/requests.js';
import { FrameWriter } from '../../../dist/src/wire/stream/stream.js';
import { PARAMS_POSITIONAL, TAG_BLOB, TAG_NULL } from '../../../dist/src/wire/value.js';

/** The table that the greedy client's token may use. It has `ROWS` rows of one column, `a`. */
export const TABLE = 'mine';
export const ROWS = 500;

/** Comma-separated items of about `bytes` in total. */
function items(bytes, item) {
  const list = [];
  for (let size = 0; size < bytes; size += list.at(-1).length + 1) list.push(item(list.length));
  return list.join(',');
}

function repeated(bytes, item) {
  return `${item},`.repeat(Math.floor(bytes / (item.length + 1))) + item;
}

/** JSON values of about `bytes`. */
export const JSON_SHAPES = {
  'empty objects': (bytes) => `[${repeated(bytes, '{}')}]`,
  'empty arrays': (bytes) => `[${repeated(bytes, '[]')}]`,
  'small nests': (bytes) => `[${repeated(bytes, '[[[[[[{}]]]]]]')}]`,
  zeros: (bytes) => `[${repeated(bytes, '0')}]`,
  'deep arrays': (bytes) => '['.repeat(bytes >> 1) + ']'.repeat(bytes >> 1),
  'deep objects': (bytes) => `${'{"a":'.repeat(bytes / 6)}0${'}'.repeat(bytes / 6)}`,
  'many fields': (bytes) => `{${items(bytes, (n) => `"f${n}":0`)}}`,
  escapes: (bytes) => `["${'\\u20ac'.repeat(bytes / 6)}"]`,
  'long number': (bytes) => `[${'9'.repeat(bytes)}]`,
};

const COUNTER = 'WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n)';
const doubling = (step) => Array.from({ length: 40 }, (_, n) => step(`c${n + 1}`, `c${n}`));

/** Read-only SQL. The long statements have about `bytes`. */
export const SQL_SHAPES = {
  'many CTEs': (bytes) =>
    `WITH ${items(bytes, (n) => `${'c'.repeat(40)}${n} AS (SELECT 1)`)} SELECT 1`,
  'many windows': (bytes) =>
    `SELECT 1 FROM ${TABLE} WINDOW ${items(bytes, (n) => `${'w'.repeat(30)}${n} AS ()`)}`,
  'doubling CTEs': () =>
    `WITH c0 AS (SELECT 1 a), ${doubling((to, from) => `${to} AS NOT MATERIALIZED (SELECT a FROM ${from} UNION ALL SELECT a FROM ${from})`)} SELECT * FROM c40`,
  'doubling expressions': () =>
    `WITH c0 AS (SELECT a FROM ${TABLE}), ${doubling((to, from) => `${to} AS (SELECT a + a a FROM ${from})`)} SELECT * FROM c40`,
  'many constants': (bytes) =>
    `SELECT 1 FROM ${TABLE} WHERE a IN (${items(bytes, (n) => `${n}+abs(1)`)})`,
  'deep parentheses': (bytes) => `SELECT ${'('.repeat(bytes >> 1)}1${')'.repeat(bytes >> 1)}`,
  'many statements': (bytes) => 'SELECT 1;'.repeat(bytes / 9),
  'long column name': (bytes) => `SELECT 1 AS "€${'n'.repeat(bytes)}" FROM ${TABLE}`,
  'endless count': () => `${COUNTER} SELECT max(i) FROM n`,
  'endless rows': () => `${COUNTER} SELECT i, printf('%.900c', 'x') FROM n`,
  'large sort': () =>
    `SELECT printf('%.2000c', 'x') || x.a t FROM ${TABLE} x, ${TABLE} y, ${TABLE} z ORDER BY t`,
  'large blobs': () => `SELECT zeroblob(8000000) FROM ${TABLE}`,
  'control characters': () => `SELECT printf('%.1800c', char(1)) FROM ${TABLE}`,
  'slow search': () =>
    `SELECT instr(printf('%.2000000c', 'a'), printf('%.1000000c', 'a') || 'b') FROM ${TABLE}`,
  'slow pattern': () =>
    `SELECT printf('%.1000000c', 'a') LIKE '%' || printf('%.20000c', 'a') || 'b' FROM ${TABLE}`,
};

const QUERY = {
  stream: false,
  tables: false,
  consistency: 'stale',
  minIndex: 0,
  history: '',
  timeoutMs: 0,
  maxRows: 0,
  maxBytes: 0,
  credit: 0,
};

/** Request ids that the client library, which may share the connection, does not reach. */
let lastRequest = 2 ** 40;

function frames(bytes, type, writeBody) {
  const writer = new FrameWriter();
  do {
    writer.begin(type, ++lastRequest);
    writeBody(writer.out);
    writer.end();
  } while (writer.length < bytes);
  return writer.take();
}

function queryWith(count, writeParam) {
  return frames(0, StreamFrame.query, (out) => {
    writeQueryHeader(out, QUERY);
    out.text('SELECT 1');
    out.u8(count === 0 ? 0 : PARAMS_POSITIONAL);
    out.uint(count);
    for (let n = 0; n < count; n++) writeParam(out);
  });
}

/** Messages of the binary client protocol, of about `bytes`. */
export const FRAME_SHAPES = {
  'many nulls': (bytes) => queryWith(bytes, (out) => out.u8(TAG_NULL)),
  'many empty blobs': (bytes) =>
    queryWith(bytes >> 1, (out) => {
      out.u8(TAG_BLOB);
      out.uint(0);
    }),
  'many queries': (bytes) =>
    frames(bytes, StreamFrame.query, (out) => {
      writeQueryHeader(out, QUERY);
      out.text(`SELECT * FROM ${TABLE}`);
      out.u8(0);
    }),
  'many cancels': (bytes) => frames(bytes, StreamFrame.cancel, () => {}),
  'many pings': (bytes) =>
    Buffer.alloc(bytes - (bytes % 6), Buffer.of(StreamFrame.ping, 0, 0, 0, 0, 0)),
  'call with empty objects': (bytes) =>
    frames(0, StreamFrame.call, (out) => {
      out.text('status');
      out.uint(0);
      out.uint(0);
      out.text(`{"a":${JSON_SHAPES['empty objects'](bytes)}}`);
    }),
};
