/** Finds the tests that test/support/campaign.ts extends. */
import { execFileSync } from 'node:child_process';
import { parseAst } from 'rolldown/parseAst';

const MODULE = '/support/campaign.ts';

export function seededFiles() {
  const search = ['grep', '--untracked', '-lF', `${MODULE}'`, '--', '*.test.ts'];
  return execFileSync('git', search, { encoding: 'utf8' }).trim().split('\n');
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

/** Replaces each plain `describe` with its statements. */
function flatten(nodes, prefix) {
  return nodes.flatMap((node) => {
    const title = titleOf(node, ['describe']);
    const body = title && node.expression.arguments.at(-1).body?.body;
    return Array.isArray(body) ? flatten(body, `${prefix}${title} `) : { node, prefix };
  });
}

function titleOf({ expression }, functions) {
  return functions.includes(expression?.callee?.name) ? expression.arguments[0].value : undefined;
}
