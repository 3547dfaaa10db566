/** Tests format detection, and the rows read from files that other programs wrote. */
import { readFileSync } from 'node:fs';
import { TextReader, Uint8ArrayWriter, ZipWriter } from '@zip.js/zip.js';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { ImportFile, ImportOptions } from '../../../client/import-contract.ts';
import type { QuorliteError } from '../../../util/error.ts';
import { openCsv } from './csv/source.ts';
import { formatOf } from './detect-format.ts';
import { ObjectReader } from './json/objects.ts';
import { openJson } from './json/source.ts';
import { openXlsx } from './xlsx/source.ts';

type Input = string | Uint8Array;

const NO_TABLES = { columnsOf: async () => null, generatedOf: async () => [] };

function fileOf(name: string, input: Input): ImportFile {
  const bytes = Buffer.from(input);
  return { name, size: bytes.length, read: async (at, n) => bytes.subarray(at, at + n) };
}

async function read(name: string, input: Input, given: ImportOptions = {}) {
  const file = fileOf(name, input);
  const format = await formatOf(file, given);
  const open = format === 'xlsx' ? openXlsx : format.startsWith('json') ? openJson : openCsv;
  const source = await open(file, { ...given, format }, NO_TABLES, async () => {});
  const rows: unknown[] = [];
  for await (const part of source.parts()) if (part.kind === 'rows') rows.push(...part.rows);
  const columns = source.preview!.columns.map(({ name, type }) => `${name} ${type}`.trim()).join();
  return { columns, rows, notes: source.notes!.join('\n') };
}

/** The message and hint of a `BAD_REQUEST`. */
async function refusal(call: Promise<unknown>): Promise<string> {
  const error = (await call.catch((thrown) => thrown)) as QuorliteError;
  expect(error).toMatchObject({ code: 'BAD_REQUEST' });
  return `${error.message} ${error.hint}`;
}

function latin1(text: string): Uint8Array {
  return Buffer.from(text, 'latin1');
}

function real($real: number): unknown {
  return { $real };
}

async function zipOf(files: { [path: string]: string }): Promise<Uint8Array> {
  const writer = new ZipWriter(new Uint8ArrayWriter(), { useWebWorkers: false });
  for (const [path, text] of Object.entries(files)) await writer.add(path, new TextReader(text));
  return writer.close();
}

describe('detection', () => {
  test.each<[string, Input, string]>([
    ['input', '\ufeff [\n {"a": 1}]', 'json'],
    ['a.txt', '{"a": 1}\n', 'jsonl'],
    ['a.csv', '{"a": 1}\n', 'jsonl'],
    ['a.ndjson', '', 'jsonl'],
    ['a.txt', Buffer.from('\ufeffid\tname\r\n', 'utf16le'), 'tsv'],
    ['a.txt', 'name\nAnn\n', 'csv'],
    ['input', 'end,begin\n1,2\n', 'csv'],
    ['a.txt', 'CREATE TABLE t (a, b)', 'sql'],
    ['a.txt', 'CRATE TABLE t (a, b);', 'sql'],
    ['input', '-- a, b\nINSERT INTO t VALUES (1)', 'sql'],
    ['a.sql', "INSERT INTO t VALUES ('\n-- MySQL dump\nLOCK TABLES `t`');", 'sql'],
    ['a.sql', "INSERT INTO `t` VALUES (1,'no escapes');", 'sql'],
    ['a.sql', '-- MySQL dump, converted\nPRAGMA synchronous = OFF;', 'sql'],
  ])('%s with %j is %s', async (name, input, format) => {
    expect(await formatOf(fileOf(name, input), {})).toBe(format);
  });

  test.each<[Input, RegExp]>([
    ["-- MySQL dump 10.13\n-- it's\nINSERT INTO t VALUES ('a\\nb');", /MySQL/],
    ['/*M!999999\\- enable the sandbox mode */\n', /MariaDB/],
    ['CREATE TABLE `t` (\n`a` int\n) ENGINE=InnoDB;', /MySQL/],
    [
      `${"INSERT INTO `t` VALUES (1,'a');\n".repeat(5000)}INSERT INTO \`t\` VALUES ('\\\\');`,
      /MySQL/,
    ],
    ['--\n-- PostgreSQL database dump\n--\n', /PostgreSQL.*\\copy/],
    ['COPY public.t (a) FROM stdin;\n1\n\\.\n', /PostgreSQL/],
    ['PGDMP\x01\x0e', /pg_dump/],
    [latin1('\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1'), /\.xls\b.*save it as \.xlsx/],
    [latin1('\x28\xb5\x2f\xfd'), /Zstandard.*unpack/],
    ['<?xml version="1.0"?>', /XML/],
  ])('the error names an unsupported format: %#', async (input, message) => {
    expect(await refusal(formatOf(fileOf('a.sql', input), {}))).toMatch(message);
  });

  test('the option `format` accepts a converted dump', async () => {
    expect(await formatOf(fileOf('a', '-- MySQL dump\n'), { format: 'sql' })).toBe('sql');
  });

  test('the error describes a zip file that is not a workbook', async () => {
    const archive = await zipOf({ 'a.csv': 'a\n1' });
    expect(await refusal(read('a.csv', archive))).toMatch(
      /zip archive that contains a\.csv unpack/,
    );
    expect(await refusal(read('a', await zipOf({ 'content.xml': '' })))).toMatch(/OpenDocument/);
  });
});

describe('CSV and TSV', () => {
  const QUOTE_SPAN = 'id\ttext\n1\t"I said\n2\tnothing\n3\tat all"\n';
  const COPY = 'a\tb\nx\\ty\\\\n\t\\N\n\t"\\\\N\n';
  const TITLED = 'Sales,March\nname,city\nAnn,Leeds\nBob,York\n';

  test.each<[string, Input, ImportOptions, string, unknown[], RegExp]>([
    [
      'Windows-1252',
      latin1('n;p\r\nGro\xdf \x80;1\r\n'),
      {},
      'n TEXT,p INTEGER',
      [['Groß €', 1]],
      /Windows-1252.*"Groß"/,
    ],
    [
      'decimal commas',
      'a;b;c\n12,50;1,234;1.5\n1.200;7;2\n',
      {},
      'a REAL,b REAL,c REAL',
      [
        [real(12.5), real(1.234), real(1.5)],
        [1200, 7, 2],
      ],
      /"a".*decimal comma/,
    ],
    [
      'one column of decimal commas',
      'p\r\n12,50\r\n3\r\n',
      {},
      'p REAL',
      [[real(12.5)], [3]],
      /decimal comma/,
    ],
    [
      'decimal commas without a header',
      '1,5;2,5\n',
      { header: false },
      'c1 REAL,c2 REAL',
      [[real(1.5), real(2.5)]],
      /decimal comma/,
    ],
    [
      'commas that may group thousands',
      'a\tb\nx\t1,234\n',
      {},
      'a TEXT,b TEXT',
      [['x', '1,234']],
      /`decimal`/,
    ],
    [
      'commas in quotes or among words',
      'a;b\n"1,5";1,5\n2;x\n',
      {},
      'a TEXT,b TEXT',
      [
        ['1,5', '1,5'],
        ['2', 'x'],
      ],
      /`decimal`/,
    ],
    [
      'commas in a TEXT column',
      'a;b\nx;1,50\n',
      { types: 'b=TEXT' },
      'a TEXT,b TEXT',
      [['x', '1,50']],
      /^$/,
    ],
    [
      'two integers without a header',
      '1,2\n',
      { header: false },
      'c1 INTEGER,c2 INTEGER',
      [[1, 2]],
      /^$/,
    ],
    [
      'one column with commas',
      'n\nLee, Ann\n',
      { delimiter: 'tab' },
      'n TEXT',
      [['Lee, Ann']],
      /^$/,
    ],
    [
      'repeated names',
      'a,A,a_2\n1,2,3\n',
      {},
      'a INTEGER,A_3 INTEGER,a_2 INTEGER',
      [[1, 2, 3]],
      /"A_3"/,
    ],
    [
      'a delimiter after each row',
      'a,b\n1,x,\n2,y,\n',
      {},
      'a INTEGER,b TEXT',
      [
        [1, 'x'],
        [2, 'y'],
      ],
      /end with a delimiter/,
    ],
    ['a delimiter after the header', 'a,b,\n1,x\n', {}, 'a INTEGER,b TEXT', [[1, 'x']], /^$/],
    [
      'ragged rows',
      'a,b\n1\n2,y,,\n',
      { ragged: true, null: '-' },
      'a INTEGER,b TEXT',
      [
        [1, null],
        [2, 'y'],
      ],
      /^$/,
    ],
    [
      'ragged rows without a header',
      '1\n2,y\n',
      { ragged: true, header: false },
      'c1 INTEGER,c2 TEXT',
      [
        [1, null],
        [2, 'y'],
      ],
      /^$/,
    ],
    ['zeros protected by a formula', 'zip\n="01234"\n', {}, 'zip TEXT', [['01234']], /^$/],
    [
      'literal quotes',
      QUOTE_SPAN,
      { quotes: false },
      'id INTEGER,text TEXT',
      [
        [1, '"I said'],
        [2, 'nothing'],
        [3, 'at all"'],
      ],
      /^$/,
    ],
    [
      'enclosing quotes',
      QUOTE_SPAN,
      { quotes: true },
      'id INTEGER,text TEXT',
      [[1, 'I said\n2\tnothing\n3\tat all']],
      /^$/,
    ],
    ['a line break in a cell', 'a\tb\n1\t"x\ny"\n', {}, 'a INTEGER,b TEXT', [[1, 'x\ny']], /^$/],
    [
      'quotes around uneven lines',
      'a\tb\n1\t"x\n\n2\ty"\n',
      {},
      'a INTEGER,b TEXT',
      [[1, 'x\n\n2\ty']],
      /`quotes: false`/,
    ],
    [
      'quotes of both kinds',
      'a\tb\n"x"\t5" disk\n',
      {},
      'a TEXT,b TEXT',
      [['x', '5" disk']],
      /`quotes: false`/,
    ],
    [
      "PostgreSQL's escapes",
      COPY,
      { escapes: true },
      'a TEXT,b TEXT',
      [
        ['x\ty\\n', null],
        ['', '"\\N'],
      ],
      /^$/,
    ],
    [
      "MySQL's escapes",
      'a\tb\nx\\\ty\\\nz\t1\n',
      { escapes: true },
      'a TEXT,b INTEGER',
      [['x\ty\nz', 1]],
      /^$/,
    ],
    [
      'a Windows path',
      'a\tb\n1\tC:\\new\n',
      {},
      'a INTEGER,b TEXT',
      [[1, 'C:\\new']],
      /`escapes: true`/,
    ],
    [
      'a skipped title',
      TITLED,
      { skipLines: 1 },
      'name TEXT,city TEXT',
      [
        ['Ann', 'Leeds'],
        ['Bob', 'York'],
      ],
      /^$/,
    ],
    [
      'a possible title',
      'Zoo,May\nArt,Zahl\nGnu,1\nYak,2',
      {},
      'Zoo TEXT,May TEXT',
      [
        ['Art', 'Zahl'],
        ['Gnu', '1'],
        ['Yak', '2'],
      ],
      /`skipLines: 1`/,
    ],
    [
      'names as data',
      'k,v\nname,city\nid,date\n',
      {},
      'k TEXT,v TEXT',
      [
        ['name', 'city'],
        ['id', 'date'],
      ],
      /^$/,
    ],
  ])('reads a workbook written by %s', async (_, input, options, columns, rows, notes) => {
    expect(await read('t.csv', input, options)).toEqual({
      columns,
      rows,
      notes: expect.stringMatching(notes),
    });
  });

  test.each<[Input, RegExp, ImportOptions?]>([
    [QUOTE_SPAN, /:2: .*line 4.*`quotes: false`/],
    [COPY.replace('"', ''), /:2: .*`escapes: true`/],
    [TITLED, /:1: .*title.*`skipLines: 1`/],
    ['# by tool, v2\n# on Monday, 9h\nx,y\n1,a\n', /:1: .*`skipLines: 2`/],
    ['Zoo,May\nArt,Zahl,Ort\nGnu,1,Bonn\n', /:1: .*`skipLines: 1`/],
    ['n\nLee, Ann\nRay, Bob\n', /:1: .*`delimiter: 'tab'`/],
    ['a,b,c\n1,x\n2,y,z\n', /:2: .*`ragged`/],
    ['a,b,c\n1,x,\n2,Lee, Ann,\n', /:3: .*4 fields/],
    ['a,b\n1,x\n2,y,z\n', /:3: .*must be quoted/, { ragged: true }],
    ['a\tb\n1,5\t1.200\n', /:2: .*ambiguous/],
    [latin1('a\n\xcf\xf0\xe8\xe2\xe5\xf2\n'), /:2: .*`encoding`/],
    [latin1('a\nM\x9fller\n'), /:2: .*`encoding`/],
    [latin1('a\nM\xc3\xbcller\nM\xfcller\n'), /:3: .*`encoding`/],
  ])('rejects %j', async (input, message, options) => {
    expect(await refusal(read('t.csv', input, options))).toMatch(message);
  });
});

describe('JSON', () => {
  test('values keep their types and digits, and keys their order', async () => {
    const text = `[{"b": 1, "2": 2.0, "n": 1, "any": "1", "big": 9007199254740993, "__proto__": true},
      {"n": 2.5, "any": 1, "\\u0062": null, "deep": {"a": [1.0, 12345678901234567890, " \\" "]}, "huge": 12345678901234567890}]`;
    expect(await read('t.json', text)).toEqual({
      columns: 'b INTEGER,2 REAL,n NUMERIC,any,big INTEGER,__proto__ INTEGER,deep TEXT,huge TEXT',
      rows: [
        [1, real(2), 1, '1', 9007199254740993n, 1, null, null],
        [
          null,
          null,
          real(2.5),
          1,
          null,
          null,
          '{"a":[1.0,12345678901234567890," \\" "]}',
          '12345678901234567890',
        ],
      ],
      notes: expect.stringContaining('line 2 exceeds 64 bits'),
    });
  });

  test('objects do not depend on indentation, or on where the text is split', async () => {
    const objects = fc.array(fc.dictionary(fc.string(), fc.jsonValue({ maxDepth: 2 })));
    const property = fc.property(
      objects,
      fc.nat(2),
      fc.integer({ min: 1, max: 9 }),
      (all, indent, size) => {
        const text =
          indent === 0
            ? all.map((one) => JSON.stringify(one)).join('\r\n')
            : JSON.stringify(all, null, indent);
        const reader = new ObjectReader('t');
        const pieces = text.match(new RegExp(`.{1,${size}}`, 'gs')) ?? [];
        const found = [...pieces, ''].flatMap((piece) => reader.push(piece, piece === ''));
        expect(
          JSON.stringify(
            found.map(({ members }) => members.map(([key, json]) => [key, JSON.parse(json)])),
          ),
        ).toBe(JSON.stringify(all.map((one) => Object.entries(one))));
      },
    );
    await fc.assert(property, { seed: 1, numRuns: 200 });
  });

  test('an array inside an object gets a note', async () => {
    expect((await read('t.json', '{"data": [{"a": 1}]}')).notes).toMatch(/"data".*jq/);
  });

  test.each<[string, RegExp]>([
    ['[{"a":1},\n{"a":2}', /:2: .*truncated/],
    ['{"a":1}\n{"a":"x', /:2: .*truncated/],
    ['{"a":\n1}\n{"a":NaN}', /:3: .*not valid JSON/],
    ['[{"a":1},]', /:1: unexpected "]"/],
    ['[[1,2]]', /array of objects/],
    ['{"a":1,"a":2}', /key "a" twice/],
    ['{"a":"\\ud800"}', /:1: .*surrogate/],
    ['[]', /no keys/],
    [JSON.stringify(Array.from({ length: 2001 }, (_, i) => ({ [i]: 1 }))), /2000 different keys/],
    [`{"a":[${'{},'.repeat(600_000)}{}]}`, /1000000 values/],
  ])('rejects invalid input: %#', async (input, message) => {
    expect(await refusal(read('t.json', input))).toMatch(message);
  });
});

describe('Excel workbooks', () => {
  function saved(name: string): Uint8Array {
    return readFileSync(
      new URL(
        `../../../../test/integration/import-export/import/workbooks/${name}.xlsx`,
        import.meta.url,
      ),
    );
  }

  function workbookOf(rows: string, strings: string = ''): Promise<Uint8Array> {
    const links = (...pairs: string[][]): string =>
      `<Relationships>${pairs.map(([type, path]) => `<Relationship Id="${type}" Type="x/${type}" Target="${path}"/>`).join('')}</Relationships>`;
    return zipOf({
      '_rels/.rels': links(['officeDocument', '/xl/workbook.xml']),
      'xl/_rels/workbook.xml.rels': links(['worksheet', 's.xml'], ['sharedStrings', 't.xml']),
      'xl/workbook.xml': '<x:workbook><x:sheet name="S" r:id="worksheet"/></x:workbook>',
      'xl/s.xml': `<worksheet><sheetData>${rows}</sheetData></worksheet>`,
      'xl/t.xml': `<sst>${strings}</sst>`,
    });
  }

  test.each([
    ['openpyxl', 'Sheet'],
    ['xlsxwriter', 'Orders'],
    ['inline-strings-1904', 'Orders'],
  ])('%s', async (name, sheet) => {
    expect(await read('t.xlsx', saved(name), { sheet })).toEqual({
      columns:
        'id INTEGER,name TEXT,price REAL,paid INTEGER,day TEXT,at TEXT,opens TEXT,took TEXT,zip TEXT,code TEXT',
      rows: [
        [
          1,
          'Müller & <Söhne> 😀',
          real(12.5),
          1,
          '2024-02-29',
          '2024-03-05 08:30:15',
          '09:05:00',
          '30:00:00',
          '01067',
          '007',
        ],
        [
          2,
          ' two\nlines ',
          real(0.1),
          0,
          '1999-12-31',
          '2024-03-06 00:00:00',
          '00:00:01',
          '00:01:00',
          '90210',
          '12',
        ],
        [3, null, real(1e21), ...Array(7).fill(null)],
      ],
      notes: 'empty rows are skipped; the first is line 4',
    });
  });

  test('several sheets with data need a choice, even if one is hidden', async () => {
    expect(await refusal(read('t.xlsx', saved('xlsxwriter')))).toMatch(
      /with data: "Hidden", "Orders" .*`sheet`/,
    );
  });

  test('refuses an unknown sheet, a title and formulas that were not calculated', async () => {
    const book = saved('openpyxl');
    expect(await refusal(read('t.xlsx', book, { sheet: 'x' }))).toContain('"Sheet", "Report"');
    expect(await refusal(read('t.xlsx', book, { sheet: 'report' }))).toContain('`skipLines: 2`');
    const withoutResult = await workbookOf('<row><c><v>1</v></c><c><f>A1</f></c></row>');
    for (const [input, options, line] of [
      [book, { sheet: 'Report', skipLines: 2 }, 4],
      [saved('xlsxwriter'), { sheet: 'Hidden' }, 2],
      [withoutResult, { header: false }, 1],
    ] as const)
      expect(await refusal(read('t.xlsx', input, options))).toContain(`:${line}: a formula`);
  });

  test('reads rich text, escaped characters and formula results after a title', async () => {
    const book = await workbookOf(
      `<row><c t="str"><v>Sales</v></c></row>
      <row><c t="s"><v>0</v></c><c><f>1+2</f><v>3</v></c></row>
      <row><c t="s"><v>1</v></c><c t="str"><v>n/a</v></c></row>`,
      `<si><r><t>a </t></r><r><rPr><b/></rPr><t>bold</t></r><r><t> word</t></r></si>
      <si><t>a_x000D_b _x005F_x0041_</t></si>`,
    );
    const { rows } = await read('t.xlsx', book, { skipLines: 1, header: false, null: 'n/a' });
    expect(rows).toEqual([
      ['a bold word', 3],
      ['a\rb _x0041_', null],
    ]);
  });

  test('handles cells without references, phonetic guides and values without a header', async () => {
    const book = await workbookOf(
      '<row><c t="s"><v>0</v></c></row><row><c t="e"><v>#N/A</v></c><c/><c><v>5</v></c></row>',
      '<si><t>名 </t><rPh><t>な</t></rPh></si>',
    );
    expect(await read('t.xlsx', book, { header: true })).toMatchObject({
      columns: '名 TEXT,c3 INTEGER',
      rows: [['#N/A', 5]],
    });
  });

  test('rejects a damaged file', async () => {
    const book = Buffer.from(saved('xlsxwriter'));
    expect(await refusal(read('t.xlsx', book.subarray(0, 3000)))).toContain('truncated');
    const checksum = book.lastIndexOf('xl/worksheets/sheet3.xml') - 30;
    book[checksum]! ^= 1;
    expect(await refusal(read('t.xlsx', book, { sheet: 'Orders' }))).toContain('not a readable');
  });

  test.each<[string, string, RegExp]>([
    ['<row/>'.repeat(3_000_000), '', /200 times/],
    [' '.repeat(5_000_000), '', /element of more/],
    ['<a>'.repeat(99), '', /nested/],
    [
      '<row><c t="s"><v>0</v></c></row>'.repeat(200),
      `<si><t>${'x'.repeat(1e6)}</t></si>`,
      /repeat/,
    ],
    ['<row><c r="XFD1"><v>1</v></c></row>', '', /column 2000/],
    ['<row><c t="s"><v>7</v></c></row>', '', /string 7 is missing/],
    ['<row r="2"/><row r="1"/>', '', /out of order/],
    ['<row><c t="str"><v>&own;</v></c></row>', '', /entity/],
  ])('rejects oversized and malformed sheets: %#', async (rows, strings, message) => {
    const book = await workbookOf(rows, strings);
    expect(await refusal(read('t.xlsx', book, { header: false }))).toMatch(message);
  });
});
