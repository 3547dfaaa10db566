import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { ImportOptions, ImportPreview } from '../../../../client/import-contract.ts';
import { quotedField } from '../../../../util/csv.ts';
import { type Field, type Row, textOf } from '../table/grid.ts';
import { RecordReader } from './records.ts';
import { openCsv } from './source.ts';

type Input = string | Uint8Array;

async function read(
  input: Input,
  options: ImportOptions = {},
  table: ImportPreview['columns'] | null = null,
) {
  const bytes = Buffer.from(input);
  const source = await openCsv(
    { name: 't.csv', size: bytes.length, read: async (at, n) => bytes.subarray(at, at + n) },
    options,
    { columnsOf: async () => table, generatedOf: async () => ['twice'] },
  );
  const rows: unknown[] = [];
  for await (const part of source.parts()) if (part.kind === 'rows') rows.push(...part.rows);
  const columns = source.preview!.columns.map(({ name, type }) => `${name} ${type}`).join();
  return { columns, rows, notes: source.notes };
}

function records(text: string, size: number): Row[] | string {
  const reader = new RecordReader('t', {
    delimiter: ',',
    quotes: true,
    escapes: false,
    skipLines: 0,
  });
  const pieces = text.match(new RegExp(`.{1,${size}}`, 'gs')) ?? [];
  try {
    return [...pieces, ''].flatMap((piece) => [...reader.push(piece, piece === '')]);
  } catch (error) {
    expect(error).toMatchObject({ code: 'BAD_REQUEST' });
    return (error as Error).message;
  }
}

const noise = fc.string({ unit: fc.constantFrom(...'a ,""\r\n'), maxLength: 16 });
const size = fc.integer({ min: 1, max: 9 });

test('quoted and bare fields round-trip with any line ending', async () => {
  const field = fc.oneof(
    fc.constantFrom<Field>('', 'a', ' 5" '),
    noise.map((quoted) => ({ quoted })),
  );
  const table = fc.array(fc.array(field, { minLength: 1, maxLength: 4 }));
  const property = fc.property(table, fc.constantFrom('\n', '\r', '\r\n'), size, (rows, end, n) => {
    const lines = rows.map(
      (row) =>
        row.map((one) => (typeof one === 'string' ? one : quotedField(textOf(one)))).join() + end,
    );
    expect(records(lines.join(''), n)).toMatchObject(rows.map((fields) => ({ fields })));
  });
  await fc.assert(property, { seed: 1, numRuns: 300 });
});

test('records, lines and errors do not depend on chunk boundaries', async () => {
  const property = fc.property(noise, size, (text, n) => {
    expect(records(text, n)).toEqual(records(text, 99));
  });
  await fc.assert(property, { seed: 1, numRuns: 2000 });
});

const PLAIN = 'id,name,price\n1,Zoë €,1200.5\n2,,\n';
test.each<[string, Input, ImportOptions?]>([
  ['no last line end', PLAIN.trim()],
  ['a byte-order mark and CRLF', `\ufeff${PLAIN.replaceAll('\n', '\r\n')}\x1a`],
  ['UTF-16 with tabs', Buffer.from(`\ufeff${PLAIN.replaceAll(',', '\t')}`, 'utf16le')],
  ['Windows', Buffer.from(PLAIN.replace('€', '\x80'), 'latin1'), { encoding: 'windows-1252' }],
  ['empty lines and a last delimiter', `\n${PLAIN.replaceAll('\n', ',\n\n')}`],
  ['quotes everywhere', '"id","name","price"\n"1","Zoë €","1200.5"\n"2",,""\n'],
  ['spaces behind commas', PLAIN.replaceAll(',', ', ')],
  ['quotes around NULL', PLAIN.replace(/(?<=^|[,\n])[^,\n]*(?=[,\n])/g, '"$&"'), { null: '' }],
  ['German', 'sep=;\nid;name;price\n1;Zoë €;1.200,5\n2;;\n', { decimal: ',' }],
  ['thousands', PLAIN.replace('1200.5', '"1,200.50"'), { decimal: '.' }],
  ['a title', `"Prices\n\n${PLAIN}`, { skipLines: 2 }],
  ['a word for NULL', PLAIN.replace(',,', ',\\N,\\N'), { null: '\\N' }],
])('dialects yield the same table: %s', async (_name, input, options) => {
  expect(await read(input, options)).toEqual({
    columns: 'id INTEGER,name TEXT,price REAL',
    rows: [
      [1, 'Zoë €', { $real: 1200.5 }],
      [2, null, null],
    ],
    notes: [],
  });
});

/** A table whose last row is `bytes`, after `plainRows` ASCII rows. */
function endingWith(bytes: string, plainRows: number): Buffer {
  return Buffer.from(`name\n${`${'plain '.repeat(100)}\n`.repeat(plainRows)}${bytes}\n`, 'latin1');
}

// With 120 rows, the first byte above 127 is in the second chunk.
describe.each([0, 120])('encodings after %i ASCII rows', (plainRows) => {
  test.each([
    ['\xe9', 'é'],
    ['in \x80', 'in €'],
    ['\x93it\x92s\x94 \x96 ok\x85', '“it’s” – ok…'],
    ['\x8akoda', 'Škoda'],
    ['\xbfQu\xe9?', '¿Qué?'],
    ['S\xe3o Tom\xe9', 'São Tomé'],
  ])('Windows-1252 %j is read as %s, with a note', async (bytes, text) => {
    const { rows, notes } = await read(endingWith(bytes, plainRows));
    expect(rows.at(-1)).toEqual([text]);
    expect(notes).toEqual([expect.stringContaining('Windows-1252')]);
  });

  test.each([
    ['windows-1251', '\xcc\xee\xf1\xea\xe2\xe0', 'Москва'],
    ['windows-1253', '\xc1\xe8\xde\xed\xe1', 'Αθήνα'],
    ['windows-1250', 'Wroc\xb3aw', 'Wrocław'],
    ['macintosh', 'M\x9fller', 'Müller'],
    ['shift_jis', '\x93\x8c\x8b\x9e', '東京'],
    ['gbk', '\xb1\xb1\xbe\xa9', '北京'],
  ])('%s is refused until the option names it', async (encoding, bytes, text) => {
    const file = endingWith(bytes, plainRows);
    await expect(read(file)).rejects.toThrow(`:${plainRows + 2}: the file is not valid UTF-8`);
    expect((await read(file, { encoding })).rows.at(-1)).toEqual([text]);
  });

  test.each([
    ['UTF-8 mixed with Windows-1252', 'Zo\xc3\xab\nZo\xeb'],
    ['truncated UTF-8', 'Zo\xc3\xab\n\xe6\x9d'],
  ])('%s is refused', async (_name, bytes) => {
    await expect(read(endingWith(bytes, plainRows))).rejects.toThrow(`:${plainRows + 3}: `);
  });

  test('a value may contain NUL', async () => {
    expect((await read(endingWith('a\0b', plainRows))).rows.at(-1)).toEqual(['a\0b']);
  });
});

test.each([
  '007',
  '+49',
  '12e3',
  '1e-400',
  '1.5e400',
  '9223372036854775808',
  '0.12345678901234567891',
  'NA',
])('%s in the last row makes its column TEXT, with a note', async (last) => {
  const { columns, rows, notes } = await read(`a\n${'123456789\n'.repeat(7000)}${last}`);
  expect([columns, rows[0], rows.at(-1)]).toEqual(['a TEXT', ['123456789'], [last]]);
  expect(notes).toEqual([expect.stringContaining(`"${last}" in line 7002`)]);
});

test.each<[string, string, ImportOptions?]>([
  ['a,b\nx,1\nTotal,1', 'line 3 looks like a total'],
  ['a,b\n,\nx,1', 'the first is in line 2'],
  ['a,b\nx,y\na,b', 'line 3 repeats the header'],
  ['a,b\nx,"1 234,5"', 'decimal separator'],
  ['a\n007', 'converts "007" in line 2 to a number', { types: 'INTEGER' }],
])('%j is read with a note', async (input, note, options) => {
  expect((await read(input, options)).notes).toEqual([expect.stringContaining(note)]);
});

test('column types come from the option or from the existing table', async () => {
  expect(await read('1.10,2', { header: false, types: 'c1=text' })).toMatchObject({
    columns: 'c1 TEXT,c2 INTEGER',
    rows: [['1.10', 2]],
  });
  const table = [
    { name: 'a', type: '' },
    { name: 'b', type: 'VARCHAR(9)' },
  ];
  expect((await read('B,twice,a\n1.10,4,2\n"",,"2"', {}, table)).rows).toEqual([
    ['1.10', 2],
    ['', '2'],
  ]);
  await expect(read('a,c\n1,2', {}, table)).rejects.toThrow('no column "c"');
});

test.each<[Input, RegExp, ImportOptions?]>([
  ['', /no rows/],
  ['a,b\n"x\ny",2\n3', /:4: .* 1 fields, but line 1 has 2/],
  ['a,b\n1,"x\n2,y', /:2: .*never closed/],
  ['a\tb\n1\t"Al" Y', /:2: .*`quotes: false`/],
  ['1,ada\n2,bob', /:1: .*`header: false`/],
  [`Prices,,\n,,\n${PLAIN}`, /:1: .*skipLines: 2/],
  ['a;b\nx;1.234', /:2: .*`decimal/],
  [Buffer.from('a\nb\nZoë\n', 'latin1'), /:3: .*`encoding`/, { encoding: 'utf-8' }],
  [Buffer.from('a,b\n', 'utf16le'), /not a text file/],
  [PLAIN, /:2: .*not a valid INTEGER/, { types: { price: 'INTEGER' } }],
  [PLAIN, /not support the encoding "utf-9"/, { encoding: 'utf-9' }],
  [PLAIN, /not one of/, { types: { id: 'TEXT); DROP' } }],
  [PLAIN, /no column "prize"/, { types: 'prize=REAL' }],
])(
  'invalid input is rejected with a line number and a hint: %#',
  async (input, message, options) => {
    expect(await read(input, options).catch((error) => `${error.message} ${error.hint}`)).toMatch(
      message,
    );
  },
);
