/** Finds the tests that test/support/campaign.ts extends. */
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { posix } from 'node:path';
import { parseAst } from 'rolldown/parseAst';
import { CI_TIERS, tierOf } from '../tests/files.mjs';

const SEEDED_TIERS = [...CI_TIERS, 'long'];
const MODULE = '/support/campaign.ts';
const MODULE_PATH = `test${MODULE}`;
const RELATIVE_PATH = /(?<=')\.\.?\/[\w./-]+(?=')/g;
const SUITE_PATH = /(?<=')[\w./-]+\.test\.ts(?=')/g;

/** The text of every test file and helper, by its path. */
export function readTestSources() {
  const args = ['ls-files', '--cached', '--others', '--exclude-standard'];
  const patterns = ['*.test.ts', 'test/*.ts', 'test/*.tsx', 'test/*.mjs'];
  const paths = execFileSync('git', [...args, ...patterns], { encoding: 'utf8' }).split('\n');
  return new Map(paths.filter(existsSync).map((path) => [path, readFileSync(path, 'utf8')]));
}

/** The test files of `SEEDED_TIERS` that load `target`. `isIndirect` says that they do so through another file, or in both ways. */
export function seededFiles(sources, target = MODULE_PATH) {
  const loads = [...sources].map(([path, source]) => [path, pathsLoadedBy(path, source)]);
  const users = new Set([target]);
  const indirect = new Set();
  // The set grows by each file that loads one of its members.
  for (const user of users) {
    for (const [path, loaded] of loads) {
      if (!loaded.has(user)) continue;
      users.add(path);
      if (user !== target) indirect.add(path);
    }
  }
  return [...users]
    .filter((path) => path.endsWith('.test.ts') && SEEDED_TIERS.includes(tierOf(path)))
    .sort()
    .map((path) => ({ path, isIndirect: indirect.has(path) }));
}

/** A file loads what it imports, and the test files that it passes to `suitesOn`. */
function pathsLoadedBy(path, source) {
  const imports = source.match(RELATIVE_PATH) ?? [];
  const suites = source.includes('suitesOn(') ? (source.match(SUITE_PATH) ?? []) : [];
  return new Set([...imports.map((name) => posix.join(posix.dirname(path), name)), ...suites]);
}

/**
 * Returns the full names of a file's tests that use nothing from campaign.ts, and so do the same in CI. It returns none if
 * the tests may share state, or if it cannot follow a use.
 */
export function testsAsInCi(source) {
  if (/\b(beforeAll|afterAll)\(/.test(source)) return [];
  const statements = flatten(parseAst(source, { lang: 'ts' }).body, '');
  if (statements.some(({ node }) => node.kind === 'let')) return [];
  const imported = statements.find(({ node }) => node.source?.value.endsWith(MODULE));
  if (imported === undefined) return [];
  const names = imported.node.specifiers.map(({ local }) => local.name);
  const unaffected = new Set(statements.filter(({ node }) => node.type !== 'ImportDeclaration'));
  // The list grows by each declaration that uses one of its names.
  for (const name of names) {
    for (const statement of unaffected) {
      const { node } = statement;
      const text = source.slice(node.start, node.end);
      if (!text.split(/[^\w$]+/).includes(name)) continue;
      unaffected.delete(statement);
      if (/^(test|it|describe)\b/.test(text)) continue;
      const declared = (node.declarations ?? [node]).map(({ id }) => id?.name);
      if (declared.includes(undefined)) return [];
      names.push(...declared);
    }
  }
  return [...unaffected].flatMap(({ node, prefix }) => {
    const title = titleOf(node, ['test', 'it']);
    return title === undefined ? [] : prefix + title;
  });
}

/** Replaces each plain `describe` with its options and its statements. */
function flatten(nodes, prefix) {
  return nodes.flatMap((node) => {
    const title = titleOf(node, ['describe']);
    const body = title && node.expression.arguments.at(-1).body?.body;
    if (!Array.isArray(body)) return { node, prefix };
    const options = node.expression.arguments.slice(1, -1);
    return flatten([...options, ...body], `${prefix}${title} > `);
  });
}

function titleOf({ expression }, functions) {
  return functions.includes(expression?.callee?.name) ? expression.arguments[0].value : undefined;
}
