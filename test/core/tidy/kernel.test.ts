/** Defines the kernel, keeps features, parts and steps out of it, and compares both with the architecture page. */
import { readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { expect, test } from 'vitest';
import { FEATURES } from '../../../src/features/apply.ts';
import { PARTS } from '../../../src/node/parts.ts';
import { GROUPS_TABLE, SHARING_TABLE, USAGE_TABLE } from '../../../src/wire/action-tables.ts';
import { JOURNAL } from '../../../src/wire/import-steps.ts';
import { NAMES } from '../../../src/wire/operation.ts';
import { UPLOADS_TABLE } from '../../../src/wire/upload.ts';
import {
  importsOf,
  listFiles,
  parseSource,
  ROOT,
  readSource,
  type Source,
} from '../../support/source.ts';

const KERNEL = [
  'src/raft/',
  'src/storage/',
  'src/state-machine/',
  'src/node/replica/',
  'src/node/writes/',
  'src/node/reads/',
  'src/node/read-leases/',
];
/** Files inside those directories that are treated as parts. */
const OUTSIDE = [
  /^src\/state-machine\/steps\/[^/]+\//,
  /^src\/node\/reads\/module-reads\.ts$/,
  /^src\/node\/writes\/schema-functions\.ts$/,
];
/** The lists through which every state machine gets its steps and modules. */
const REGISTRIES = [
  'src/state-machine/steps/list.ts',
  'src/state-machine/steps/statement-hooks.ts',
  'src/state-machine/modules/states.ts',
];
/** Helpers that the kernel shares with the parts. They follow the kernel's rule. */
const HELPERS = [
  'src/node/in-database.ts',
  'src/node/metrics/histogram.ts',
  'src/node/metrics/metered-service.ts',
  'src/node/metrics/monitor.ts',
  'src/node/metrics/requests.ts',
  'src/node/overloaded.ts',
  'src/node/pools.ts',
  'src/node/run-sliced.ts',
];
/** The kernel may import types from these, but no code. */
const CONTRACTS = [
  'src/node/contract.ts',
  'src/node/node.ts',
  'src/node/part-options.ts',
  'src/node/statements-contract.ts',
];

/** The formats of features that are in `src/wire`, because clients and the API read them too. */
const FEATURE_FORMATS =
  /^src\/wire\/(action(-\w+)?|connection-log|import-steps|logged-statements|upload(-\w+)?)\.ts$/;
/** Words that name a feature, in an identifier or a string. */
const FEATURE_WORDS =
  /\b(drop in|drivers?|devices?|offline|sharing|shared data|user (upload|write)s?|imports?|adapters?|hrana|rqlite)\b/;
/** Their op codes and tables. */
const FEATURE_NAMES = new RegExp(
  [
    ...Object.keys(FEATURES.operations).map((code) => `\\bOp\\.${NAMES.get(Number(code))}\\b`),
    JOURNAL,
    UPLOADS_TABLE,
    SHARING_TABLE,
    GROUPS_TABLE,
    USAGE_TABLE,
  ].join('|'),
);
/** They have text for users, which may mention a feature: the messages of all stored errors, and the help of settings. */
const TEXTS = ['src/state-machine/replay/rewording.ts', 'src/state-machine/settings/settings.ts'];

const page = readFileSync(join(ROOT, 'docs/architecture.md'), 'utf8');

function isKernel(path: string): boolean {
  if (OUTSIDE.some((pattern) => pattern.test(path))) return false;
  return HELPERS.includes(path) || KERNEL.some((directory) => path.startsWith(directory));
}

/** `imports.test.ts` covers the other layers. */
function isPart(path: string): boolean {
  return /^src\/(node|state-machine)\//.test(path) && !isKernel(path);
}

function importedBy(path: string) {
  return importsOf(readSource(path))
    .filter(({ specifier }) => specifier.startsWith('.'))
    .map((found) => ({ ...found, file: posix.join(posix.dirname(path), found.specifier) }));
}

/** The files of the node's layer that `entry` loads. */
function loadedBy(entry: string): Set<string> {
  const loaded = new Set([entry]);
  for (const path of loaded) {
    for (const { file, typeOnly } of importedBy(path)) {
      if (!typeOnly && file.startsWith('src/node/')) loaded.add(file);
    }
  }
  return loaded;
}

/** The names in the first column of the table with this heading. */
function documented(heading: string): string[] {
  const table = page.slice(page.indexOf(`\n| ${heading} |`)).split('\n\n')[0]!;
  const cells = table.split('\n').map((row) => row.split('|')[1]);
  return [...cells.join().matchAll(/`([^`]+)`/g)].map((match) => match[1]!);
}

/** The lines that name a feature outside a comment. */
function featureLines({ path, text, comments }: Source): string[] {
  const commentLines = comments.split('\n');
  return text.split('\n').flatMap((line, at) => {
    const code = line.replace(/\S/g, (char, column) =>
      commentLines[at]![column] === char ? ' ' : char,
    );
    const words = code
      .replace(/^import\b|\bimport(?=[(.])/, '')
      .replace(/([a-z])([A-Z])/g, '$1 $2')
      .replace(/[_-]/g, ' ')
      .toLowerCase();
    const name = FEATURE_NAMES.exec(code) ?? FEATURE_WORDS.exec(words);
    return name ? [`${path}:${at + 1} names ${name[0]}`] : [];
  });
}

const sources = listFiles(['src']).filter((path) => !path.endsWith('.test.ts'));
const kernel = sources.filter(isKernel);

test('the kernel and its steps import no feature and no tool', () => {
  const files = sources.filter((path) => isKernel(path) || path.startsWith('src/state-machine/'));
  const wrong = files.flatMap((path) =>
    importedBy(path)
      .filter(({ file }) => /^src\/(features|tools)\//.test(file) || FEATURE_FORMATS.test(file))
      .map(({ line, file }) => `${path}:${line} imports ${file}`),
  );
  expect(wrong).toEqual([]);
});

test('the kernel uses no identifier, op code or table of a feature', () => {
  const files = kernel
    .map(readSource)
    .map((source) =>
      TEXTS.includes(source.path) ? parseSource(source.path, source.code) : source,
    );
  expect(files.flatMap(featureLines)).toEqual([]);
});

test.each([
  ['if (code === Op.userUpload) return;', 'Op.userUpload'],
  ["const sql = 'SELECT * FROM quorlite_groups';", 'quorlite_groups'],
  ['this.#isExemptImport(bytes);', 'import'],
  ['level >= Since.offlineWrites', 'offline'],
  ['const DRIVER_BYTES = 1;', 'driver'],
  ["import { a } from './a.ts'; // A driver uses it.", undefined],
])('the search for names in %s finds %s', (text, name) => {
  const expected = name === undefined ? [] : [`a.ts:1 names ${name}`];
  expect(featureLines(parseSource('a.ts', text))).toEqual(expected);
});

test('only a device takes a state machine out of the log', () => {
  const callers = sources.filter((path) =>
    /\b(leaveLog|DatabaseView\.coreOf)\(/.test(readSource(path).code),
  );
  expect(callers).toEqual([
    'src/features/devices/sharing/device/leave-log.ts',
    'src/features/devices/sharing/device/local-rows.ts',
  ]);
});

test('the kernel imports no part and no step', () => {
  const files = kernel.filter((path) => !REGISTRIES.includes(path));
  const wrong = files.flatMap((path) =>
    importedBy(path)
      .filter(({ file }) => isPart(file))
      .filter(({ file, typeOnly }) => !(typeOnly && CONTRACTS.includes(file)))
      .map(({ line, file }) => `${path}:${line} imports ${file}`),
  );
  expect(wrong).toEqual([]);
});

test('a node gets the code for peers only from its runtime', () => {
  const always = loadedBy('src/node/service.ts');
  const forPeers = [...loadedBy('src/node/peers/peer-code.ts')].filter((path) => !always.has(path));
  expect(forPeers).toEqual(
    expect.arrayContaining([
      'src/node/members/leader-priority.ts',
      'src/node/observers/feed.ts',
      'src/node/peers/admission.ts',
      'src/node/peers/entry-preloads.ts',
      'src/node/peers/forwarded-reads.ts',
      'src/node/peers/frames.ts',
      'src/node/peers/peer-traffic.ts',
      'src/node/snapshots/snapshot-installer.ts',
      'src/node/snapshots/snapshot-sender.ts',
      'src/node/volatile/transfers.ts',
    ]),
  );
});

test('the architecture page lists the kernel, the parts in their order, and their hooks', () => {
  expect(documented('Kernel directory')).toEqual(KERNEL);
  expect(documented('Part')).toEqual(PARTS.map(({ name }) => name));
  const hooks = readSource('src/node/part.ts').code.match(/\w+(?=\?\()/g);
  expect(documented('Hook')).toEqual(hooks);
});
