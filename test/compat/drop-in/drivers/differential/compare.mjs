/**
 * Runs programs on a built driver and on its original, and prints their differences as JSON.
 *
 *     compare.mjs PROGRAMS.json
 *
 * A program is a list of JavaScript expressions. They see the driver's module `m`, a fresh file name `file`, and one
 * another's variables as properties of `$`. A program marked `only` runs on Quorlite alone, and its results are printed.
 */
import { mkdirSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { resolve } from 'node:path';

const MODULES = {
  'better-sqlite3': 'better-sqlite3',
  'node-sqlite': 'node:sqlite',
  'bun-sqlite': 'bun:sqlite',
  'libsql-local': 'libsql',
  'libsql-local-promise': 'libsql/promise',
  'libsql-client': '@libsql/client/sqlite3',
  'libsql-client-0.14': 'libsql-client-0.14/sqlite3',
};
const ERROR_FIELDS = [
  'code',
  'errcode',
  'errstr',
  'errno',
  'byteOffset',
  'rawCode',
  'extendedCode',
  'statementIndex',
];
const AsyncFunction = (async () => {}).constructor;

let files = 0;

/** The CommonJS build of `@libsql/client`, on the built driver. The ES module stays on the original. */
async function builtClient(driver) {
  const client = createRequire(import.meta.url).resolve(MODULES[driver]);
  const require = createRequire(client);
  require('libsql');
  const libsql = require.cache[require.resolve('libsql')];
  const { exports: original } = libsql;
  libsql.exports = (await builtDriver('libsql-local')).default;
  const loaded = require(client);
  libsql.exports = original;
  return loaded;
}

function builtDriver(driver) {
  if (driver.startsWith('libsql-client')) return builtClient(driver);
  return import(new URL(`../../../../../dist/node/${driver}.js`, import.meta.url).href);
}

/** Distinguishes everything that a program can: types, -0, prototypes and the order of keys. */
function show(value) {
  if (typeof value === 'string') return JSON.stringify(value);
  if (typeof value === 'bigint') return `${value}n`;
  if (typeof value === 'function') return 'function';
  if (typeof value !== 'object' || value === null)
    return Object.is(value, -0) ? '-0' : String(value);
  if (Array.isArray(value)) return `[${Array.from(value, show).join(', ')}]`;
  const type = Object.getPrototypeOf(value)?.constructor?.name ?? 'null';
  if (value instanceof Uint8Array) return `${type}(${Buffer.from(value).toString('hex')})`;
  if (value instanceof ArrayBuffer) return `${type}(${Buffer.from(value).toString('hex')})`;
  const isError = value instanceof Error;
  const keys = isError ? ERROR_FIELDS.filter((key) => key in value) : Object.keys(value);
  const showField = (key) => (key === 'duration' ? typeof value[key] : show(value[key]));
  const fields = keys.map((key) => `${key}: ${showField(key)}`).join(', ');
  if (isError) return `${type} ${value.name}: ${value.message} {${fields}}`;
  return type === 'Object' ? `{${fields}}` : `${type} {${fields}}`;
}

async function resultsOf(module, calls) {
  const $ = {};
  const directory = resolve(`run-${files++}`);
  mkdirSync(directory);
  const results = [];
  for (const call of calls) {
    const run = new AsyncFunction('m', 'file', '$', `'use strict'; return [${call}]`);
    const result = await run(module, resolve(directory, 'app.db'), $).then(
      ([value]) => show(value),
      (error) => `throws ${show(error)}`,
    );
    results.push(result.replaceAll(directory, ''));
  }
  try {
    $.close?.();
  } catch {
    // The program has closed its connections.
  }
  return results;
}

/** The first difference, or with `all` each one. */
async function differencesOf(driver, calls, all) {
  const expected = await resultsOf(await import(MODULES[driver]), calls);
  const actual = await resultsOf(await builtDriver(driver), calls);
  const differences = calls
    .map((call, at) => ({ at, call, original: expected[at], quorlite: actual[at] }))
    .filter(({ original, quorlite }) => original !== quorlite);
  const succeeded = expected.filter((result) => !result.startsWith('throws')).length;
  return { differences: all ? differences : differences.slice(0, 1), succeeded };
}

/** Removes calls after the first `fixed` ones for as long as the last call still differs. */
async function shrink(driver, calls, fixed) {
  for (let size = calls.length >> 1; size > 0; size >>= 1) {
    for (let from = fixed; from + size < calls.length;) {
      const fewer = calls.toSpliced(from, size);
      const { differences } = await differencesOf(driver, fewer, false);
      if (differences[0]?.at === fewer.length - 1) calls = fewer;
      else from += size;
    }
  }
  return calls;
}

const reports = [];
let hasShrunk = false;
for (const { name, driver, calls, setup, only } of JSON.parse(
  readFileSync(process.argv[2], 'utf8'),
)) {
  if (only === 'quorlite') {
    reports.push({ name, results: await resultsOf(await builtDriver(driver), calls) });
    continue;
  }
  const report = { name, ...(await differencesOf(driver, calls, setup === undefined)) };
  const [first] = report.differences;
  if (first !== undefined && setup !== undefined && !hasShrunk) {
    first.reproduction = (await shrink(driver, calls.slice(0, first.at + 1), setup)).slice(setup);
    hasShrunk = true;
  }
  reports.push(report);
}
console.log(JSON.stringify(reports));
