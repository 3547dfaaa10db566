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
const FULL_TYPE = ts.TypeFormatFlags.NoTruncation | ts.TypeFormatFlags.InTypeAlias;

/**
 * Returns `items`, one per declaration, and `entries`, which maps each entry point to the items that
 * it exports. An item has `name`, `kind`, `page`, `place`, `doc`, `code`, `uses` (other items),
 * `inherited` (member names), `members` and `exportedBy`.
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
  return { entries, items: surface.items().filter(({ page }) => page) };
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
      for (const used of [item, ...item.members].flatMap(({ uses }) => uses)) reached.add(used);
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
    Object.assign(item, { code: null, uses: [], inherited: [], members: [], exportedBy: [] });
    // Registered before its members are read, because types can be recursive.
    this.#items.set(symbol, item);
    if (!OPAQUE.has(name)) Object.assign(item, this.#describe(item, node, symbol));
    return item;
  }

  #describe({ name, kind }, node, symbol) {
    if (kind === 'function') return this.#signatures(symbol.declarations);
    if (kind === 'const') {
      if (!node.type) return { code: `const ${node.getText()}` };
      return { code: `const ${name}: ${node.type.getText()}`, uses: this.#uses([node.type]) };
    }
    if (kind === 'type' && !isRecord(node.type)) {
      const text = textOf(node).replace(/;$/, '');
      // `keyof typeof TABLE` means nothing to a reader who cannot see the table.
      const type = this.#checker.getDeclaredTypeOfSymbol(symbol);
      const isDerived = /\btypeof [A-Z]/.test(text) && type.isUnion();
      const code = isDerived ? `type ${name} =${this.#unionLines(type)}` : text;
      return { code, uses: isDerived ? [] : this.#uses([node]) };
    }
    const body = kind === 'type' ? node.type : node;
    const head = [...(node.typeParameters ?? []), ...(node.heritageClauses ?? [])];
    return {
      code: head.length > 0 ? textOf(node, body.members.pos - 1) : null,
      uses: this.#uses(head),
      inherited: this.#inherited(symbol, body),
      members: this.#members(body, ''),
    };
  }

  #unionLines({ types }) {
    const names = types.map((type) => this.#checker.typeToString(type, undefined, FULL_TYPE));
    return names
      .sort()
      .map((name) => `\n  | ${name.replaceAll('"', "'")}`)
      .join('');
  }

  /** Members declared in `body`. Those of a nested object type follow it, as `parent.member`. */
  #members(body, prefix) {
    const byName = new Map();
    for (const node of body.members.filter(isPublic)) {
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
    if (!node.type) return this.#checker.typeToString(this.#checker.getTypeAtLocation(node));
    const text = node.type
      .getText()
      .replace(/\/\*\*[\s\S]*?\*\//g, '')
      .replace(/\s+/g, ' ')
      .replace(/^\| /, '');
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
        return node && node.parent !== body && this.#isOwn(node) && isPublic(node);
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

function isPublic(node) {
  if (ts.isClassStaticBlockDeclaration(node) || ts.getCombinedModifierFlags(node) & HIDDEN) {
    return false;
  }
  if (node.name && ts.isPrivateIdentifier(node.name)) return false;
  return !ts.getJSDocTags(node).some(({ tagName }) => tagName.text === 'internal');
}

function memberName(node) {
  if (node.name) return node.name.getText();
  if (ts.isIndexSignatureDeclaration(node)) return `[${node.parameters[0].getText()}]`;
  return ts.isCallSignatureDeclaration(node) ? '' : 'constructor';
}

/** The source of a declaration up to `end`, unindented and without modifiers that callers ignore. */
function textOf(node, end = node.getEnd()) {
  const file = node.getSourceFile();
  const { character } = file.getLineAndCharacterOfPosition(node.getStart());
  return file.text
    .slice(node.getStart(), end)
    .replaceAll(`\n${' '.repeat(character)}`, '\n')
    .replace(/^((export|override|async) )+/, '')
    .replace(/[\s=]+$/, '');
}

/** The longest doc comment of a declaration's overloads, as `{ text, tags: [{ name, text }] }`. */
function docOf(nodes) {
  const comments = nodes.flatMap((node) => ts.getJSDocCommentsAndTags(node).filter(ts.isJSDoc));
  const [longest = ''] = comments.map((one) => one.getText()).sort((a, b) => b.length - a.length);
  const [text, ...tags] = longest
    .replace(/^\/\*\* ?|\s*\*\/$/g, '')
    .replace(/^ *\* ?/gm, '')
    .split(/^@/m);
  return {
    text: text.trim(),
    tags: tags.map((tag) => {
      const [name] = /^\w*/.exec(tag);
      return { name, text: tag.slice(name.length).trim() };
    }),
  };
}
