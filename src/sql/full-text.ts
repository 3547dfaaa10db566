/**
 * Reads the definition of a virtual table as SQLite does, to find the table whose rows it shows and
 * its shadow tables. Access decisions depend on the results.
 */
import { ACCESS_DIALECT } from './dialects.ts';
import { foldCase } from './names.ts';
import { endOfToken, kindAt, Tokens, unquoted } from './tokenizer.ts';

/** The folded module name and the arguments of a CREATE VIRTUAL TABLE statement. */
export function moduleOf(sql: string): { module: string; args: string[] } {
  const tokens = new Tokens(sql, 0, ACCESS_DIALECT);
  // `Tokens.pass` would also take a table named `uſing` for the keyword.
  while (tokens.token !== '' && foldCase(tokens.next()) !== 'using');
  const module = foldCase(tokens.name());
  const args: string[] = [];
  let depth = tokens.take('(') ? 1 : 0;
  for (let from = tokens.at, to = from; depth > 0 && tokens.token !== '';) {
    const end = tokens.at + tokens.token.length;
    const token = tokens.next();
    if (token === '(') depth++;
    if (token === ')') depth--;
    if (depth === 0 || (depth === 1 && token === ',')) {
      if (to > from) args.push(sql.slice(from, to));
      from = tokens.at;
    } else {
      to = end;
    }
  }
  return { module, args };
}

/** The value of an option in the definition of an FTS5 table, or null if it is not set. */
export function fullTextOption(sql: string, option: 'content' | 'content_rowid'): string | null {
  const { module, args } = moduleOf(sql);
  for (const arg of module === 'fts5' ? args : []) {
    const equals = arg.indexOf('=');
    if (equals < 0) continue;
    const given = foldCase(trimSpaces(arg.slice(0, equals)));
    // FTS5 accepts any prefix of an option's name, and takes the first option in this order that matches.
    const name = ['content', 'contentless_delete', 'content_rowid'].find((known) =>
      known.startsWith(given),
    );
    if (name === option) return dequoted(trimSpaces(arg.slice(equals + 1)));
  }
  return null;
}

/** Inside an argument FTS5 skips only spaces. Other characters are part of a name, or an error. */
function trimSpaces(text: string): string {
  let from = 0;
  let to = text.length;
  while (text[from] === ' ') from++;
  while (to > from && text[to - 1] === ' ') to--;
  return text.slice(from, to);
}

/** `sqlite3Fts5Dequote`: the value of a leading quoted token, or else the whole text. */
function dequoted(text: string): string {
  const kind = kindAt(text, 0, ACCESS_DIALECT);
  return kind === 'string' || kind === 'name'
    ? unquoted(text.slice(0, endOfToken(text, 0, ACCESS_DIALECT)))
    : text;
}

/** The folded name of an FTS5 table's external content table. Null if it stores its content itself, or has none. */
export function contentTableOf(sql: string): string | null {
  return foldCase(fullTextOption(sql, 'content') ?? '') || null;
}

/** The same for FTS4, which only the drop-in drivers have. Null for any other definition. */
export function fts4ContentOf(sql: string): string | null {
  if (!/^\s*create\s+virtual\b/i.test(sql)) return null;
  const { module, args } = moduleOf(sql);
  const value = args.map((arg) => /^content\s*=\s*(.+)/is.exec(arg)?.[1]).findLast(Boolean);
  return (module === 'fts4' && value && foldCase(dequoted(value))) || null;
}

/** The other table whose rows a virtual table shows, or null. */
export function sourceOf(definition: string): string | null {
  const { module, args } = moduleOf(definition);
  return module === 'fts5vocab' ? dequoted(args.at(-2) ?? '') : contentTableOf(definition);
}

export const SHADOW_SUFFIXES: ReadonlyMap<string, readonly string[]> = new Map([
  ['fts5', ['data', 'idx', 'docsize', 'config', 'content']],
  ['rtree', ['node', 'rowid', 'parent']],
]);

/** The same as patterns, for the modules that only the drop-in drivers have. The nodes take these for ordinary tables. */
export const DRIVER_SHADOW_SUFFIXES: ReadonlyMap<string, string> = /* @__PURE__ */ new Map([
  ['fts3', 'content|segdir|segments|stat'],
  ['fts4', 'content|docsize|segdir|segments|stat'],
  ['geopoly', 'node|parent|rowid'],
  ['vec0', 'auxiliary|chunks|info|rowids|(?:vector_chunks|metadatachunks|metadatatext)\\d+'],
]);

/** The folded names of the tables in which the virtual table `name` may store its data. */
export function shadowTablesOf(name: string, definition: string): string[] {
  const suffixes = SHADOW_SUFFIXES.get(moduleOf(definition).module) ?? [];
  // With external content, a table of that name belongs to the user.
  const isExternal = contentTableOf(definition) !== null;
  return suffixes
    .filter((suffix) => !isExternal || suffix !== 'content')
    .map((suffix) => `${foldCase(name)}_${suffix}`);
}

/**
 * Maps the lower-case name of a shadow table to its virtual table. Other names are returned
 * unchanged.
 */
export function ownerOfShadow(name: string): string {
  return name.replace(/_(node|rowid|parent|data|idx|content|docsize|config)$/, '');
}
