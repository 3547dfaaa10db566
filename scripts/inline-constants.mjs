/**
 * Replaces numeric constants with their values, as TypeScript does for a `const enum`. The sources have no enums, so
 * that runtimes can run them unbuilt, and bundlers do not inline the `as const` objects that take their place.
 */
import { readFileSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { parseSync } from 'rolldown/utils';

const OPERATORS = {
  '+': (a, b) => a + b,
  '-': (a, b) => a - b,
  '*': (a, b) => a * b,
  '/': (a, b) => a / b,
  '|': (a, b) => a | b,
  '<<': (a, b) => a << b,
};
/** The fields of syntax nodes that declare names. */
const DECLARING = ['id', 'params', 'param'];

const modules = new Map();

/** Returns the TypeScript module at `path` with its constants inlined. Line numbers are preserved. */
export function readInlined(path) {
  return moduleAt(path).text;
}

function moduleAt(path) {
  if (modules.has(path)) return modules.get(path);
  const module = { text: readFileSync(path, 'utf8'), constants: new Map() };
  // Registering it first ends import cycles.
  modules.set(path, module);
  const { program, errors } = parseSync(path, module.text, { preserveParens: false });
  if (errors.length > 0) throw new Error(`${path}: ${errors[0].message}`);
  module.constants = constantsOf(program, path);
  if (module.constants.size > 0) module.text = replaceUses(program, module);
  return module;
}

function replaceUses(program, { text, constants }) {
  const { uses, declared } = findUses(program, constants);
  let result = '';
  let copied = 0;
  for (const { name, start, end } of uses.sort((a, b) => a.start - b.start)) {
    const isShadowed = declared.get(name.split('.')[0]) > 1;
    if (isShadowed || text.slice(start, end).includes('\n')) continue;
    result += `${text.slice(copied, start)}(${constants.get(name)})`;
    copied = end;
  }
  return result + text.slice(copied);
}

/** The integers that a module declares or imports at its top level, by names such as `PAGE_BYTES` and `Lane.bulk`. */
function constantsOf({ body }, path) {
  const constants = new Map();
  for (const statement of body) {
    if (statement.type === 'ImportDeclaration') addImported(constants, statement, path);
    const { kind, declarations } = statement.declaration ?? statement;
    if (kind !== 'const') continue;
    for (const { id, init } of declarations) {
      if (id.type === 'Identifier' && init !== null) addDeclared(constants, id.name, init);
    }
  }
  // Importers look constants up by their local names, but an export list may give such a name to something else.
  for (const { exported } of body.flatMap((statement) => statement.specifiers ?? [])) {
    if (exported === undefined) continue;
    for (const name of namesUnder(constants, exported.name)) constants.delete(name);
  }
  return constants;
}

function namesUnder(constants, root) {
  return [...constants.keys()].filter((name) => name === root || name.startsWith(`${root}.`));
}

function addImported(constants, { source, specifiers, importKind }, path) {
  if (importKind === 'type' || !/^\..*\.ts$/.test(source.value)) return;
  const theirs = moduleAt(resolve(dirname(path), source.value)).constants;
  for (const { imported, local } of specifiers) {
    if (imported === undefined) continue;
    for (const name of namesUnder(theirs, imported.name))
      constants.set(local.name + name.slice(imported.name.length), theirs.get(name));
  }
}

function addDeclared(constants, name, node) {
  const value = evaluate(node, constants);
  if (Number.isSafeInteger(value) && !Object.is(value, -0)) constants.set(name, value);
  const isAsConst = node.typeAnnotation?.typeName?.name === 'const';
  const properties = (isAsConst && node.expression.properties) || [];
  // A spread or a computed key could override another property.
  if (properties.some(({ key, computed }) => computed || key?.name === undefined)) return;
  for (const property of properties)
    addDeclared(constants, `${name}.${property.key.name}`, property.value);
}

/** Returns undefined or NaN unless `node` is a constant number. */
function evaluate(node, constants) {
  if (node.type === 'Literal') return typeof node.value === 'number' ? node.value : undefined;
  if (node.type === 'UnaryExpression' && node.operator === '-')
    return -evaluate(node.argument, constants);
  if (node.type !== 'BinaryExpression') return constants.get(nameOf(node));
  const operands = [evaluate(node.left, constants), evaluate(node.right, constants)];
  return operands.every(Number.isFinite) ? OPERATORS[node.operator]?.(...operands) : undefined;
}

function nameOf({ type, name, object, property, computed }) {
  if (type === 'Identifier') return name;
  const isMember = type === 'MemberExpression' && !computed && object.type === 'Identifier';
  return isMember ? `${object.name}.${property.name}` : undefined;
}

/** Returns the expressions that name a constant, and how often each name is declared. */
function findUses(program, constants) {
  const uses = [];
  const declared = new Map();
  function visit(node, isDeclaring) {
    const name = nameOf(node);
    if (isDeclaring && name !== undefined) declared.set(name, (declared.get(name) ?? 0) + 1);
    else if (constants.has(name)) uses.push({ name, start: node.start, end: node.end });
    for (const field of fieldsOf(node, isDeclaring)) {
      const isPattern = isDeclaring && field !== 'right';
      const declares = isPattern || field === 'local' || DECLARING.includes(field);
      const children = Array.isArray(node[field]) ? node[field] : [node[field]];
      for (const child of children) if (child?.type) visit(child, declares);
    }
  }
  visit(program, false);
  return { uses, declared };
}

/** The fields of `node` that can contain expressions or declarations. */
function fieldsOf(node, isDeclaring) {
  const { type, computed, shorthand } = node;
  if (type.startsWith('TS')) return type.endsWith('Expression') ? ['expression'] : [];
  if (type === 'ExportSpecifier' || (shorthand && !isDeclaring)) return [];
  const names = computed ? [] : ['key', 'property', 'label', 'imported', 'exported'];
  return Object.keys(node).filter(
    (field) => typeof node[field] === 'object' && !names.includes(field),
  );
}
