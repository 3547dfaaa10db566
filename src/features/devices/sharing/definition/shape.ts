/** Checks the keys and values of a definition, which may come from JSON. A misspelt key must not drop a rule silently. */

import { didYouMean } from '../../../../util/did-you-mean.ts';
import { EXPECTATIONS } from '../../../../wire/expectation.ts';

/** Returns the problems of `value`, which is at `path` in the definition. */
type Rule = (value: unknown, path: string) => string[];
type Fields = { readonly [key: string]: unknown };

function isObject(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function isName(value: unknown): boolean {
  return typeof value === 'string' && value !== '';
}

function isNames(value: unknown): value is string[] {
  return Array.isArray(value) && value.every(isName) && new Set(value).size === value.length;
}

function must(be: string, holds: (value: unknown) => boolean): Rule {
  return (value, path) => (holds(value) ? [] : [`${path} must be ${be}`]);
}

function integer(least: number): Rule {
  return must(
    `an integer of at least ${least}`,
    (value) => Number.isSafeInteger(value) && (value as number) >= least,
  );
}

function object(required: Record<string, Rule>, optional: Record<string, Rule> = {}): Rule {
  const rules = { ...required, ...optional };
  const keys = Object.keys(rules);
  return (value, path) => {
    if (!isObject(value)) return [`${path} must be { ${keys.join(', ')} }`];
    return Object.keys({ ...value, ...required }).flatMap((key) =>
      keys.includes(key)
        ? rules[key]!(value[key], `${path}.${key}`)
        : `${path}.${key} is unknown${didYouMean(key, keys)}`,
    );
  };
}

function named(rule: Rule, pattern: RegExp, advice: string): Rule {
  return (value, path) => {
    if (!isObject(value)) return [`${path} must be an object`];
    return Object.entries(value).flatMap(([name, one]) =>
      pattern.test(name)
        ? rule(one, `${path}.${name}`)
        : `${path}.${name} is not a valid name: ${advice}`,
    );
  };
}

function either(short: Rule, long: Rule): Rule {
  return (value, path) => (isObject(value) ? long : short)(value, path);
}

/** `definition` must be the result of `JSON.parse`. */
export function shapeProblems(definition: unknown): string[] {
  const text = must('a string that is not empty', isName);
  const names = must('a list of distinct names', isNames);
  const flag = must('true or false', (value) => typeof value === 'boolean');
  const type = must("'text', 'integer', 'real' or 'blob'", (value) =>
    ['text', 'integer', 'real', 'blob'].includes(value as string),
  );
  const callers = must(
    "a list of roles, 'self', 'new-group', { if } or { newGroupIf }",
    (value) => value === 'self' || value === 'new-group' || (isNames(value) && value.length > 0),
  );
  const expect = object({}, Object.fromEntries(EXPECTATIONS.map((key) => [key, integer(0)])));
  const statement = either(text, object({ sql: text }, { expect, returns: flag }));
  const run: Rule = (value, path) =>
    Array.isArray(value) && value.length > 0
      ? value.flatMap((one, i) => statement(one, `${path}[${i}]`))
      : [`${path} must be a list of statements`];
  const args = named(
    either(type, object({ type }, { optional: flag, maxBytes: integer(1) })),
    /^(?!(user|group)$)[a-z]\w*$/i,
    'begin with a letter, and use letters, digits and _; user and group are reserved',
  );
  const condition: Rule = (value, path) =>
    object('newGroupIf' in (value as Fields) ? { newGroupIf: text } : { if: text })(value, path);
  const action = object(
    { allow: either(callers, condition), run },
    { args, reads: names, unfenced: names, online: flag },
  );
  const everyone = must('true', (value) => value === true);
  const table = object({ columns: names }, { group: text, user: text, everyone });
  const required = {
    version: integer(1),
    members: object({ table: text, user: text, role: text }),
    tables: named(table, /^(?!(sqlite|quorlite)_|__proto__$)/i, 'internal tables cannot be shared'),
    actions: named(
      action,
      /^[a-z][\w.-]{0,63}$/i,
      'begin with a letter, and use at most 64 letters, digits, _, . and -',
    ),
  };
  const optional = { cascades: names, quotaBytes: integer(1), retired: names };
  return object(required, optional)(definition, 'sharing');
}
