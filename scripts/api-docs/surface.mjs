/**
 * Reads the public API with the TypeScript compiler: the exports of each entry point, and the
 * unexported types that their signatures mention.
 */
import { readFileSync } from 'node:fs';
import { join, relative, sep } from 'node:path';
import ts from 'typescript';
import { OPAQUE, OTHER_ENTRIES, PAGES } from './pages.mjs';

const KINDS = [
  [ts.isFunctionDeclaration, 'function'],
  [ts.isVariableDeclaration, 'const'],
  [ts.isClassDeclaration, 'class'],
  [ts.isInterfaceDeclaration, 'interface'],
  [ts.isTypeAliasDeclaration, 'type'],
];
const HIDDEN = ts.ModifierFlags.Private | ts.ModifierFlags.Protected;
/** `keyof typeof TABLE` means nothing to a reader who cannot see the table. */
const DERIVED = /\btypeof [A-Z]/;
const FULL_TYPE = ts.TypeFormatFlags.NoTruncation | ts.TypeFormatFlags.InTypeAlias;

/**
 * Returns one item per declaration. An item has `name`, `kind`, `page`, `place`, `doc`, `code`, `uses`
 * (other items), `bases`, `inherited` (member names), `members` and `exportedBy`. A constant without
 * a declared type has a `value` instead of `code`.
 */
export function readSurface(root) {
  const files = entryFiles(root);
  const config = ts.readConfigFile(join(root, 'tsconfig.json'), ts.sys.readFile).config;
  const { options } = ts.convertCompilerOptionsFromJson(config.compilerOptions, root);
  const surface = new Surface(root, ts.createProgram([...files.values()], options));
  const entries = new Map([...files].map(([entry, file]) => [entry, surface.exportsOf(file)]));
  for (const [entry, items] of entries) for (const item of items) item.exportedBy.push(entry);
  const assign = (select) => {
    for (const page of PAGES) {
      for (const item of select(page.entries.flatMap((entry) => entries.get(entry)))) {
        if (page.from?.test(item.place) ?? true) item.page ??= page;
      }
    }
  };
  assign((exported) => exported.filter(({ exportedBy }) => exportedBy.length === 1));
  assign((exported) => surface.reachableFrom(exported));
  return surface.items().filter(({ page }) => page);
}

/** Maps each entry point in package.json to the source of its default type declarations. */
function entryFiles(root) {
  const { exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  const files = new Map();
  for (const [entry, target] of Object.entries(exports)) {
    if (entry in OTHER_ENTRIES) continue;
    if (!PAGES.some(({ entries }) => entries.includes(entry))) {
      throw new Error(`entry point ${entry} has no page: add it to scripts/api-docs/pages.mjs`);
    }
    const types = target.types ?? (target.node ?? target.default).types;
    files.set(entry, join(root, types.replace('./dist/', '').replace(/\.d\.ts$/, '.ts')));
  }
  return files;
}

class Surface {
  #root;
  #program;
  #checker;
  #items = new Map();

  constructor(root, program) {
    this.#root = root;
    this.#program = program;
    this.#checker = program.getTypeChecker();
  }

  items() {
    return [...this.#items.values()];
  }

  exportsOf(file) {
    const module = this.#checker.getSymbolAtLocation(this.#program.getSourceFile(file));
    const symbols = this.#checker.getExportsOfModule(module);
    return [...new Set(symbols.flatMap((symbol) => this.#item(symbol) ?? []))];
  }

  reachableFrom(items) {
    const reached = new Set(items);
    for (const item of reached) {
      const parts = [item, ...item.bases, ...item.members];
      for (const used of parts.flatMap(({ uses }) => uses)) reached.add(used);
    }
    return reached;
  }

  /** Null for type parameters and for declarations of other packages. */
  #item(alias) {
    const symbol =
      alias.flags & ts.SymbolFlags.Alias ? this.#checker.getAliasedSymbol(alias) : alias;
    if (this.#items.has(symbol)) return this.#items.get(symbol);
    const node = symbol.declarations?.at(-1);
    const kind = node && this.#isOwn(node) && KINDS.find(([is]) => is(node))?.[1];
    if (!kind) return null;
    const { name } = symbol;
    const item = { name, kind, place: this.#place(node), doc: docOf(symbol.declarations) };
    Object.assign(item, { uses: [], bases: [], inherited: [], members: [], exportedBy: [] });
    // Registered before its members are read, because types can be recursive.
    this.#items.set(symbol, item);
    if (OPAQUE.has(name) || OPAQUE.has(`${kind} ${name}`)) return item;
    return Object.assign(item, this.#describe(item, node, symbol));
  }

  #describe({ name, kind }, node, symbol) {
    if (kind === 'function') return this.#signatures(symbol.declarations);
    if (kind === 'const') {
      if (!node.type) return { value: node.initializer.getText() };
      return { code: `const ${name}: ${node.type.getText()}`, uses: this.#uses([node.type]) };
    }
    if (kind === 'type' && !isRecord(node.type)) {
      const text = textOf(node).replace(/;$/, '');
      const type = this.#checker.getDeclaredTypeOfSymbol(symbol);
      if (!DERIVED.test(text)) return { code: text, uses: this.#uses([node]) };
      const lines = this.#resolved(type).replace(/(?<=[{;]) (?!})/g, '\n  ');
      return { code: `type ${name} = ${lines.replace('; }', ';\n}')}` };
    }
    const body = kind === 'type' ? node.type : node;
    const { typeParameters, heritageClauses = [] } = node;
    const bases = heritageClauses.find(
      ({ token }) => token === ts.SyntaxKind.ExtendsKeyword,
    )?.types;
    return {
      code: typeParameters && textOf(node, heritageClauses[0]?.pos ?? body.members.pos - 1),
      uses: this.#uses(typeParameters ?? []),
      bases: (bases ?? []).map((base) => ({ type: oneLine(base), uses: this.#uses([base]) })),
      inherited: this.#inherited(symbol, body),
      members: this.#members(body, ''),
    };
  }

  #resolved(type) {
    const text = this.#checker.typeToString(type, undefined, FULL_TYPE);
    return simplified(text).replaceAll('"', "'").replaceAll(' | undefined', '');
  }

  /** Members declared in `body`. Those of a nested object type follow it, as `parent.member`. */
  #members(body, prefix) {
    const byName = new Map();
    for (const node of body.members.filter(isShown)) {
      const name = memberName(node);
      byName.set(name, [...(byName.get(name) ?? []), node]);
    }
    return [...byName].flatMap(([name, nodes]) => {
      const [node] = nodes;
      const member = { name: prefix + name, place: this.#place(node), doc: docOf(nodes) };
      if (
        ts.isFunctionLike(node) &&
        !ts.isAccessor(node) &&
        !ts.isIndexSignatureDeclaration(node)
      ) {
        return [{ ...member, isUnnamed: !node.name, ...this.#signatures(nodes) }];
      }
      const property = {
        ...member,
        isUnnamed: !node.name,
        isOptional: Boolean(node.questionToken),
      };
      const nested = withoutUndefined(node.type);
      if (nested && isRecord(nested)) {
        const members = this.#members(nested, `${member.name}.`);
        return [{ ...property, type: 'object', uses: [] }, ...members];
      }
      return [{ ...property, type: this.#typeText(node), uses: this.#uses([node.type]) }];
    });
  }

  #typeText(node) {
    if (!node.type || DERIVED.test(node.type.getText())) {
      return this.#resolved(this.#checker.getTypeAtLocation(node));
    }
    const text = oneLine(node.type);
    return node.questionToken ? text.replace(/ \| undefined$/, '') : text;
  }

  /** The overloads of a function without its implementation, or its only signature. */
  #signatures(nodes) {
    const shown = nodes.length > 1 ? nodes.filter(({ body }) => !body) : nodes;
    const texts = shown.map((node) => textOf(node, node.body?.getStart()).replace(/;$/, ''));
    const parts = shown.flatMap(({ typeParameters = [], parameters, type }) => [
      ...typeParameters,
      ...parameters.map((parameter) => parameter.type),
      type,
    ]);
    return { code: [...new Set(texts)].join('\n'), uses: this.#uses(parts) };
  }

  #inherited(symbol, body) {
    return this.#checker
      .getPropertiesOfType(this.#checker.getDeclaredTypeOfSymbol(symbol))
      .filter(({ declarations: [node] = [] }) => {
        return node && node.parent !== body && this.#isOwn(node) && isShown(node);
      })
      .map(({ declarations: [node] }) => memberName(node))
      .sort();
  }

  /** The items that `nodes` mention as types. */
  #uses(nodes) {
    const used = new Set();
    const visit = (node) => {
      const name = ts.isExpressionWithTypeArguments(node) ? node.expression : node.typeName;
      const symbol = name && this.#checker.getSymbolAtLocation(name);
      const item = symbol && this.#item(symbol);
      if (item) used.add(item);
      ts.forEachChild(node, visit);
    };
    for (const node of nodes) if (node) visit(node);
    return [...used];
  }

  #isOwn(node) {
    return !this.#place(node).includes('node_modules/');
  }

  #place(node) {
    const file = node.getSourceFile();
    const { line } = file.getLineAndCharacterOfPosition(node.getStart());
    return `${relative(this.#root, file.fileName).split(sep).join('/')}:${line + 1}`;
  }
}

/** An object type written over several lines. One that fits on a line is shown as it is. */
function isRecord(type) {
  return ts.isTypeLiteralNode(type) && type.getText().includes('\n');
}

function withoutUndefined(type) {
  if (!type || !ts.isUnionTypeNode(type)) return type;
  const rest = type.types.filter(({ kind }) => kind !== ts.SyntaxKind.UndefinedKeyword);
  return rest.length === 1 ? rest[0] : type;
}

function isShown(node) {
  if (ts.isClassStaticBlockDeclaration(node) || ts.getCombinedModifierFlags(node) & HIDDEN) {
    return false;
  }
  if (/^(#|__)/.test(node.name?.getText() ?? '')) return false;
  // The index explains the overloads for `format: 'arrays'` once.
  if (node.parameters?.some(({ type }) => type?.getText().startsWith('AsArrays<'))) return false;
  return !ts.getJSDocTags(node).some(({ tagName }) => tagName.text === 'internal');
}

function memberName(node) {
  if (node.name) return node.name.getText();
  if (ts.isIndexSignatureDeclaration(node)) return `[${node.parameters[0].getText()}]`;
  return ts.isCallSignatureDeclaration(node) ? '' : 'constructor';
}

/** Without the parts that the index explains once. */
function simplified(text) {
  return text.replace(/\breadonly | extends SharingDefinition = SharingDefinition/g, '');
}

function oneLine(type) {
  return simplified(type.getText())
    .replace(/\/\*\*[\s\S]*?\*\//g, '')
    .replace(/\s+/g, ' ')
    .replace(/^\| |(?<=<) | (?=>)/g, '');
}

/** The source of a declaration up to `end`, unindented and without modifiers that callers ignore. */
function textOf(node, end = node.getEnd()) {
  const file = node.getSourceFile();
  const { character } = file.getLineAndCharacterOfPosition(node.getStart());
  return simplified(file.text.slice(node.getStart(), end))
    .replaceAll(`\n${' '.repeat(character)}`, '\n')
    .replace(/^((export|override|async) )+/, '')
    .replace(/[\s=]+$/, '');
}

/** The doc comments of a declaration and its overloads, as `{ text, tags: [{ name, text }] }`. */
function docOf(nodes) {
  const comments = nodes.flatMap((node) => ts.getJSDocCommentsAndTags(node).filter(ts.isJSDoc));
  const parts = comments.map((comment) => {
    const text = comment.getText().replace(/^\/\*\* ?|\s*\*\/$/g, '');
    return text.replace(/^ *\* ?/gm, '').split(/^@/m);
  });
  const tags = parts.flatMap((part) => part.slice(1));
  return {
    text: parts.map(([text]) => text.trim()).join('\n\n'),
    tags: tags.map((tag) => {
      const [name] = /^\w*/.exec(tag);
      return { name, text: tag.slice(name.length).trim() };
    }),
  };
}
