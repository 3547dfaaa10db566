/** CSV, JSON and Excel files agree on names, values and notes. The tests read back what SQLite stored. */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { Client, ImportOptions, QuorliteError } from '../../../../src/exports/index.ts';
import { quotedField } from '../../../../src/util/csv.ts';
import { ciOrCampaign } from '../../../support/campaign.ts';
import { nodeWith } from '../../../support/exports.ts';
import { bytes, values } from '../../../support/imports.ts';
import { type Cell, type Parts, workbookParts, zipped } from './workbook.ts';

/** NULL, a string, or the digits of a number. */
type Value = null | string | readonly [string];

interface Outcome {
  columns?: string;
  /** Each row as SQL literals. */
  rows?: unknown[];
  notes?: string;
  error?: string;
}

/** Imports into the table `t`, which is new unless `existing` gives its columns. */
async function load(
  db: Client,
  input: string | Uint8Array,
  options: ImportOptions = {},
  existing?: string,
): Promise<Outcome> {
  await db.execute('DROP TABLE IF EXISTS t');
  if (existing !== undefined) await db.execute(`CREATE TABLE t (${existing})`);
  try {
    const { notes } = await db.import(typeof input === 'string' ? bytes(input) : input, {
      ...options,
      table: 't',
    });
    const info = await db.query<{ name: string; type: string }>(
      "SELECT name, type FROM pragma_table_info('t')",
    );
    const row = info.map(({ name }) => `quote("${name}")`).join(" || ',' || ");
    return {
      columns: info.map(({ name, type }) => `${name} ${type}`).join(),
      rows: await values(db, `SELECT ${row} FROM t ORDER BY rowid`),
      notes: notes.join('\n'),
    };
  } catch (error) {
    expect(error).toMatchObject({ code: 'BAD_REQUEST' });
    return { error: (error as QuorliteError).message };
  }
}

/** Imports a table from CSV, JSON and Excel. */
async function loadAll(
  db: Client,
  names: string[],
  rows: Value[][],
  options?: ImportOptions,
  existing?: string,
): Promise<[Outcome, Outcome, Outcome]> {
  const csvOf = (value: Value): string =>
    typeof value === 'string' ? quotedField(value) : (value?.[0] ?? '');
  const memberOf = (value: Value, at: number): string =>
    `"${names[at]}": ${Array.isArray(value) ? value[0] : JSON.stringify(value)}`;
  const csv = [names, ...rows.map((row) => row.map(csvOf))].join('\n');
  const json = `[\n${rows.map((row) => `{${row.map(memberOf)}}`).join(',\n')}]`;
  const xlsx = await zipped(workbookParts([names, ...rows]));
  return [
    await load(db, csv, options, existing),
    await load(db, json, options, existing),
    await load(db, xlsx, options, existing),
  ];
}

/** Returns the outcome that the formats must share. */
async function loadEach(...args: Parameters<typeof loadAll>): Promise<Outcome> {
  const [csv, json, xlsx] = await loadAll(...args);
  const table = JSON.stringify(args.slice(1));
  // For JSON, a value that does not fit `types` is a note.
  const invalid = /\d+: .* is not a valid \w+$/.exec(csv.error ?? '');
  // So is a string with a comma, because JSON has a type for it.
  const ambiguous = /: (".*") in column .* is ambiguous: the comma/.exec(csv.error ?? '');
  if (invalid) expect(json.notes, table).toContain(invalid[0]);
  else if (ambiguous) expect(json.rows?.join(), table).toContain(`'${JSON.parse(ambiguous[1]!)}'`);
  else expect(json, table).toEqual(csv);
  expect(xlsx, table).toEqual(csv);
  return csv;
}

function numbers(list: string): Value[] {
  return list.split(' ').map((digits) => [digits]);
}

test('the same table gives the same columns, rows, notes and errors in every format', async () => {
  const { db } = await nodeWith();
  const pools: Value[][] = [
    numbers('0 -7 42 9007199254740993 -9223372036854775808'),
    numbers('1 12345678901234567891'),
    numbers('0.1 -12.5 1.234 1e-7 0.30000000000000004 99999999.999999991'),
    numbers('2.5 1234567890.1234567891'),
    ['Zoë 😀', ' a, "b" & <c> ', 'n/a', 'Total', '2024-03-05'],
    ['007', '+49', '12', '1.10', '12345678901234567891'],
    ['$12.5', '12,5', '1.200,5', '5%'],
  ];
  const column = fc.record({
    name: fc.constantFrom('a', 'A', 'a_2', 'b', 'größe', 'two words'),
    type: fc.constantFrom('TEXT', 'INTEGER', 'REAL', 'NUMERIC', 'BLOB'),
    pool: fc.constantFrom(...pools),
    other: fc.constantFrom(...pools),
    picks: fc.array(fc.nat(999), { minLength: 5, maxLength: 5 }),
  });
  const table = fc.uniqueArray(column, {
    selector: ({ name }) => name,
    minLength: 1,
    maxLength: 4,
  });
  // Fifteen trials combine every mode with both decimal options.
  const numRuns = ciOrCampaign(15, 60);
  let imported = 0;
  const tables = await fc.sample(table, { seed: 1, numRuns });
  for (const [trial, columns] of tables.entries()) {
    const mode = ['inferred', 'types', 'existing'][trial % 3];
    const rows = [0, 1, 2, 3, 4].map((y): Value[] => [
      [String(y)],
      ...columns.map(({ pool, other, picks }) => {
        // An inferred JSON column of mixed types keeps them, so that exported rows come back equal.
        const choices = [...pool, ...(mode === 'inferred' ? [] : other), ...(y > 0 ? [null] : [])];
        return choices[picks[y]! % choices.length]!;
      }),
    ]);
    const options: ImportOptions = {
      ...(mode === 'types' && { types: ['INTEGER', ...columns.map(({ type }) => type)].join() }),
      ...(trial % 5 === 0 && { decimal: '.' }),
    };
    const definitions = columns.map(
      ({ name, type }) =>
        `"${name === 'A' && columns.some((one) => one.name === 'a') ? 'A_3' : name}" ${type}`,
    );
    const hasSecond = columns.some(({ name }) => name === 'a_2');
    const existing =
      mode === 'existing' ? `${definitions.reverse()}, n${hasSecond ? '' : ', a_2'}` : undefined;
    const names = ['n', ...columns.map(({ name }) => name)];
    let outcome = await loadEach(db, names, rows, options, existing);
    if (outcome.error?.includes('would lose')) {
      const types = ['BLOB', ...columns.map(({ type }) => type)].join();
      outcome = await loadEach(db, names, rows, { ...options, types }, existing);
    }
    if (outcome.rows?.length === rows.length) imported++;
  }
  expect(imported).toBeGreaterThan((2 * numRuns) / 3);
}, 240_000);

describe('values', () => {
  const CASES: [Value, string | undefined, string | RegExp, RegExp, ImportOptions?][] = [
    [
      ['12345678901234567891'],
      undefined,
      "'12345678901234567891'",
      /exceeds 64 bits, and is imported as text$/,
    ],
    [
      ['12345678901234567891'],
      'v BIGINT',
      /^1.23.*e\+19$/,
      /^[^\n]* rounds [^\n]*$/,
      { types: 'INTEGER' },
    ],
    [
      ['9007199254740993'],
      'v REAL',
      /^9\.?007199254740992/,
      /rounds "9007199254740993" in line 2/,
      { types: 'REAL' },
    ],
    [
      '9007199254740993',
      'v DOUBLE',
      /^9\.?007199254740992/,
      /converts.*\n.*rounds/,
      { types: 'REAL' },
    ],
    [['1234567890.1234567891'], 'v TEXT', "'1234567890.1234567891'", /^$/],
    [['1.000000000000000001'], undefined, "'1.000000000000000001'", /does not fit a REAL/],
    [['99999999.999999991'], undefined, /^9\.?9999/, /rounds/],
    [['0.10000000000000000555'], undefined, /^0\.1$/, /^$/],
    [['12.999999999999999999'], undefined, /^13\.0$/, /rounds/],
    [['9.9999999999999999999'], undefined, /^10\.0$/, /rounds/],
    [['7.0'], undefined, /^7$/, /^$/, { types: 'INTEGER' }],
    ['007', 'v INTEGER', /^7$/, /converts "007"/, { types: 'INTEGER' }],
    [['0.1'], 'v REAL', /^0\.1$/, /^$/],
    [['99999999.999999991'], 'v REAL', /^9\.?9999/, /rounds/],
    [['9007199254740993'], 'v DECIMAL(20)', /^9007199254740993$/, /^$/],
    ['007', 'v', "'007'", /^$/],
    [['12e3'], 'v INTEGER', /^12000$/, /^$/],
    [['1E5'], undefined, /^100000\.0$/, /^$/, { types: 'REAL' }],
    ['12e3', 'v INTEGER', /^12000$/, /converts/],
    ['007', undefined, "'007'", /^$/],
    ['$12.5', undefined, "'$12.5'", /remove its formatting/],
    ['12.5', undefined, "'12.5'", /`types`/],
    ['12,5', undefined, "'12,5'", /`decimal`/],
    ['12,5', undefined, /^12\.5$/, /^$/, { decimal: ',' }],
    ['1.200', 'v INTEGER', /^1200$/, /^$/, { decimal: ',' }],
    [['-999'], 'v INTEGER', 'NULL', /^$/, { null: '-999' }],
  ];

  test('a value is converted for its column, and a note reports any change', async () => {
    const { db } = await nodeWith();
    for (const [value, existing, stored, notes, options] of CASES) {
      const outcome = await loadEach(db, ['v'], [[value]], options, existing);
      expect(outcome.rows![0], `${value} in ${existing}`).toMatch(stored);
      expect(outcome.notes, `${value} in ${existing}`).toMatch(notes);
    }
  }, 120_000);

  test('an existing column refuses a value that would lose digits', async () => {
    const { db } = await nodeWith();
    const cases: [Value, string][] = [
      ['007', 'v INTEGER'],
      ['+49', 'v DECIMAL(10, 2)'],
      [['12345678901234567891'], 'v BIGINT'],
      [['1234567890.1234567891'], 'v NUMERIC'],
      [['9007199254740993'], 'v DOUBLE'],
    ];
    for (const [value, existing] of cases) {
      const { error } = await loadEach(db, ['v'], [[['1']], [value]], {}, existing);
      expect(error).toContain(`:3: "${value}" would lose`);
      expect(await db.queryValue('SELECT count(*) FROM t')).toBe(0);
    }
  });

  test('a TEXT column keeps the spelling of JSON numbers', async () => {
    const { db } = await nodeWith();
    const { rows } = await load(db, '{"v": 1.10} {"v": 1E3} {"v": "-"}', {
      types: 'v=TEXT',
      null: '-',
    });
    expect(rows).toEqual(["'1.10'", "'1E3'", 'NULL']);
  });

  test('text in a column does not hide the note for a converted value', async () => {
    const { db } = await nodeWith();
    const { notes } = await loadEach(
      db,
      ['v'],
      [['x'], ['007']],
      { types: 'INTEGER' },
      'v INTEGER',
    );
    expect(notes).toMatch(/converts "007".*\n.*has the text "x"/);
  });
});

describe('the differences that the guide lists', () => {
  function stored(rows: string[], notes: RegExp = /^$/): Outcome {
    return { rows, notes: expect.stringMatching(notes) };
  }
  const invalid = { error: expect.stringContaining('not a valid INTEGER') };
  const asText = stored(["'1'", "'x'"], /has the text "x"/);
  const withNull = stored(['1', 'NULL', '2'], /also imported.* line 3/);

  test.each<[string, Value[], ImportOptions, Outcome[]]>([
    ['mixed types', [['1'], 'x'], {}, [asText, stored(['1', "'x'"], /has the text "x"/), asText]],
    [
      'an empty string',
      ['x', ''],
      {},
      [stored(["'x'", "''"]), stored(["'x'", "''"]), stored(["'x'"], /^empty strings.* line 3$/)],
    ],
    [
      'an empty row',
      [['1'], null, ['2']],
      {},
      [withNull, withNull, stored(['1', '2'], /^empty rows are skipped.* line 3$/)],
    ],
    [
      'a quoted marker',
      ['NA'],
      { null: 'NA' },
      [stored(["'NA'"], /^.*without quotes$/), stored(['NULL']), stored(['NULL'])],
    ],
    [
      'an exponent',
      [['12e3']],
      {},
      [stored(["'12e3'"], /`types`/), stored(['12000.0']), stored(['12000'])],
    ],
    [
      'values that do not fit `types`',
      [['1.5'], 'x', '7'],
      { types: 'INTEGER' },
      [invalid, stored(['1.5', "'x'", '7'], /line 2: "1.5" .* unchanged/), invalid],
    ],
  ])('%s', async (_, column, options, expected) => {
    const { db } = await nodeWith();
    const rows = column.map((value) => [value]);
    expect(await loadAll(db, ['v'], rows, options)).toMatchObject(expected);
  });

  test('empty and numeric names, and columns of NULLs, differ only in a new table', async () => {
    const { db } = await nodeWith();
    const rows = [[...numbers('1 2'), null]];
    for (const { columns } of await loadAll(db, ['a', '', 'b'], rows)) {
      expect(['a INTEGER,c2 INTEGER,b TEXT', 'a INTEGER, INTEGER,b ']).toContain(columns);
    }
    for (const [name, column] of [
      ['', 'c2'],
      ['', '""'],
      ['2020', '"2020"'],
    ] as const)
      expect(await loadEach(db, ['a', name, 'b'], rows, {}, `a, ${column}, b`)).toMatchObject(
        stored(['1,2,NULL']),
      );
    expect((await load(db, '{"": 1, "c1": 2}', {}, 'c1')).error).toContain('no column ""');
  });
});

describe('names that differ in case', () => {
  test('reach the same columns in any order, or alone', async () => {
    const { db } = await nodeWith();
    const { columns } = await loadEach(db, ['id', 'Id'], [['low', 'up']]);
    expect(columns).toBe('id TEXT,Id_2 TEXT');
    expect((await loadEach(db, ['Id', 'id'], [['up', 'low']], {}, columns)).rows).toEqual([
      "'low','up'",
    ]);
    expect((await loadEach(db, ['Id'], [['up']], {}, columns)).rows).toEqual(["NULL,'up'"]);
  });

  test('are refused if only their order could decide', async () => {
    const { db } = await nodeWith();
    for (const input of ['ID,iD\n1,2', '{"ID": 1, "iD": 2}']) {
      for (const existing of ['id', 'id, Id_2'])
        expect((await load(db, input, {}, existing)).error).toContain('"ID" and "iD"');
    }
  });

  test('share a column if no object has both', async () => {
    const { db } = await nodeWith();
    for (const existing of [undefined, 'email'])
      expect((await load(db, '{"Email": "a"} {"email": "b"}', {}, existing)).rows).toEqual([
        "'a'",
        "'b'",
      ]);
  });
});

describe('rows', () => {
  test('a first row of values is not silently taken for the header', async () => {
    const { db } = await nodeWith();
    const sheets = ['yyyy-mm-dd', '[h]:mm', '000000'].map((code) =>
      zipped(
        workbookParts([
          [['45356', code], 'Ada'],
          [['45357', code], 'Bob'],
        ]),
      ),
    );
    const texts = ['"1","Ada"\n"2","Bob"', '2024-03-05T08:30:00Z,Ada\n2024-03-06T09:00:00Z,Bob'];
    for (const input of [...texts, ...(await Promise.all(sheets))]) {
      expect((await load(db, input)).error).toContain('does not look like a column name');
      expect((await load(db, input, { header: false })).rows).toHaveLength(2);
    }
    for (const input of [
      '"town","2024"\n"Bonn","3.5"',
      '"town","2024"\n"Bonn","3500"',
      'Ada,ada@example.com\nBob,bob@example.com',
    ])
      expect((await load(db, input)).notes).toContain('`header: false`');
    expect(await load(db, 'a,"1"\nx,"2"', {}, 'a, "1"')).toMatchObject({
      rows: ["'x','2'"],
      notes: '',
    });
  });

  test('trailing rows of delimiters are skipped, unless they may be exported rows', async () => {
    const { db } = await nodeWith();
    const csv = 'a,b\n1,x\n,\n,\n';
    for (const existing of [undefined, 'a integer PRIMARY KEY, b', 'a, b NOT NULL']) {
      expect(await load(db, csv, {}, existing)).toMatchObject({
        rows: ["1,'x'"],
        notes: expect.stringMatching(/^the rows from line 3 .* skipped/),
      });
    }
    expect((await load(db, csv, {}, 'a, b')).rows).toHaveLength(3);
    expect((await load(db, csv, { null: '' })).rows).toHaveLength(3);
  });
});

describe('workbooks', () => {
  test.each([false, true])('cells are read by their format (1904 system: %s)', async (uses1904) => {
    const { db } = await nodeWith();
    const cases: [Cell, string][] = [
      [['2134.0', '00000'], "'02134'"],
      [['2.134E3', '00000;@'], "'02134'"],
      [['21341234', '[<=99999]00000;00000\\-0000'], "'02134-1234'"],
      [['12345678', '000\\-00\\-0000'], "'012-34-5678'"],
      [['7', '"A-"000'], "'A-007'"],
      [['123456789012345678', '0'.repeat(20)], "'00123456789012345678'"],
      [['2.5', '00000'], '2.5'],
      [['5', '00" kg"'], '5'],
      [['5', '00.00'], '5'],
      [['5', '0 m'], '5'],
      [['0.10000000000000001'], '0.1'],
      [['-0.0625', '[h]:mm'], "'-01:30:00'"],
      [['-1.25', '[mm]:ss'], "'-30:00:00'"],
      [['0.5', 'h:mm:ss.000000'], "'12:00:00'"],
      [['-18109', 'yyyy-mm-dd'], uses1904 ? "'1854-06-02'" : "'1850-06-01'"],
      [['-1.25', 'd/m/yy h:mm'], uses1904 ? "'1903-12-30 18:00:00'" : "'1899-12-28 18:00:00'"],
      [['99999999', 'yyyy-mm-dd'], '99999999'],
      [{ xml: '<v>7.0</v><is><t>7.</t></is>' }, "'7.'"],
      [{ xml: '<is><r><t>pe</t></r><r><t>ar</t></r></is><v>pear</v>' }, "'pear'"],
    ];
    const book = await zipped(
      workbookParts([['v'], ...cases.map(([cell]) => [cell])], { uses1904 }),
    );
    expect((await load(db, book, {}, 'v')).rows).toEqual(cases.map(([, stored]) => stored));
  });

  test('parts may have any spelling of their name, and be in UTF-16', async () => {
    const { db } = await nodeWith();
    const rows = [['name'], ['Zoë']];
    const changed = (change: (path: string, xml: string) => [string, string | Uint8Array]): Parts =>
      Object.fromEntries(
        Object.entries(workbookParts(rows)).map(([path, xml]) => change(path, String(xml))),
      );
    const targets = ['../xl/sheet.xml', './Sheet.xml', '\\xl\\sheet.xml', 'sh%65et.xml'];
    for (const parts of [
      ...targets.map((target) => workbookParts(rows, { target })),
      changed((path, xml) => [path.replaceAll('/', '\\'), xml]),
      changed((path, xml) => [path, Buffer.from(`\ufeff${xml}`, 'utf16le')]),
      changed((path, xml) => [path, Buffer.from(xml, 'utf16le').swap16()]),
    ])
      expect(await load(db, await zipped(parts))).toMatchObject({ rows: ["'Zoë'"] });
  });
});

test.each([
  [['a', 'b'], {}, 'a, b AS (a * 9)', { notes: expect.stringContaining('"b" is generated') }],
  [
    ['a', 'b'],
    {},
    'a UNIQUE ON CONFLICT REPLACE, b',
    { notes: expect.stringContaining('may replace') },
  ],
  [['a ', 'b'], {}, 'a, "a ", b', { rows: ['NULL,1,2'] }],
  [['id', 'Id'], { types: { Id: 'TEXT' } }, undefined, { columns: 'id INTEGER,Id_2 TEXT' }],
])(
  'the values of %j reach their columns or get a note (%#)',
  async (names, options, existing, expected) => {
    const { db } = await nodeWith();
    expect(await loadEach(db, names, [numbers('1 2')], options, existing)).toMatchObject(expected);
  },
);
