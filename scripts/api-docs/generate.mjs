/**
 * Writes the TypeScript API reference to docs/reference/api. Run `npm ci` in this folder first.
 *
 *     node scripts/api-docs/generate.mjs           writes the pages, and lists missing doc comments
 *     node scripts/api-docs/generate.mjs --check   fails on a stale page or a missing doc comment
 *
 * Members tagged `@internal` are left out.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { renderPages } from './markdown.mjs';
import { readSurface } from './surface.mjs';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const OUTPUT = 'docs/reference/api';
const PLACEHOLDER = /See the file's comment/;

/** Constructors, call signatures and index signatures may rely on the comment of their type. */
function undocumented(items) {
  return items
    .flatMap((item) => [
      item,
      ...item.members
        .filter(({ isUnnamed }) => !isUnnamed)
        .map((member) => ({ ...member, name: `${item.name}.${member.name}` })),
    ])
    .filter(({ doc }) => doc.text === '' || PLACEHOLDER.test(doc.text))
    .map(({ place, name }) => `${place}: ${name} has no doc comment`)
    .sort((a, b) => a.localeCompare(b, 'en', { numeric: true }));
}

/** Files that are missing, differ from `pages`, or are no longer generated. */
function staleFiles(folder, pages) {
  const present = existsSync(folder) ? readdirSync(folder) : [];
  const read = (name) => readFileSync(join(folder, name), 'utf8').replaceAll('\r\n', '\n');
  return [...new Set([...pages.keys(), ...present])].filter((name) => {
    return !present.includes(name) || read(name) !== pages.get(name);
  });
}

const { check } = parseArgs({ options: { check: { type: 'boolean' } } }).values;
const items = readSurface(ROOT);
const pages = renderPages(items);
const folder = join(ROOT, OUTPUT);
const stale = staleFiles(folder, pages);
const problems = undocumented(items);

if (check) {
  problems.push(
    ...stale.map((name) => `${OUTPUT}/${name} is stale: run node scripts/api-docs/generate.mjs`),
  );
  if (problems.length > 0) process.exitCode = 1;
} else {
  mkdirSync(folder, { recursive: true });
  for (const name of stale) {
    if (pages.has(name)) writeFileSync(join(folder, name), pages.get(name));
    else rmSync(join(folder, name));
  }
}
for (const problem of problems) console.error(problem);
