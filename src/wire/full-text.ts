/** Reads the definition of a full-text table, to find the table whose rows it shows. */
import { foldCase } from './sql-names.ts';
import { Tokens } from './sql-tokenizer.ts';

/** The folded module name and the arguments of a CREATE VIRTUAL TABLE statement. */
function moduleOf(sql: string): { module: string; args: string[] } {
  const tokens = new Tokens(sql);
  const module = tokens.pass('USING') ? foldCase(tokens.name()) : '';
  const args: string[] = [];
  let depth = tokens.take('(') ? 1 : 0;
  for (let from = tokens.at, to = from; depth > 0 && tokens.token !== ''; ) {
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
    const tokens = new Tokens(arg);
    const given = foldCase(tokens.next());
    // FTS5 accepts any prefix of an option's name, and takes the first option in this order that matches.
    const name = ['content', 'contentless_delete', 'content_rowid'].find((known) =>
      known.startsWith(given),
    );
    if (name === option && tokens.take('=')) return tokens.name();
  }
  return null;
}

/** The folded name of an FTS5 table's external content table. Null if it stores its content itself, or has none. */
export function contentTableOf(sql: string): string | null {
  return foldCase(fullTextOption(sql, 'content') ?? '') || null;
}

/** The other table whose rows a virtual table shows at a feature level, or null. */
export function sourceOf(definition: string, level: number): string | null {
  if (level < 3) return sourceAtLevel2(definition);
  const { module, args } = moduleOf(definition);
  if (module !== 'fts5vocab') return contentTableOf(definition);
  const table = args.at(-2) ?? '';
  const tokens = new Tokens(table);
  return tokens.kind === 'string' || tokens.kind === 'name' ? tokens.name() : table;
}

/** Frozen, because it decides the results of log entries. It misreads comments and some quoted names. */
function sourceAtLevel2(definition: string): string | null {
  if (/\busing\W+fts5vocab\b/i.test(definition)) {
    return /[(,]\s*['"`[]?([^'"`\],(]+?)['"`\]]?\s*,[^,]*$/.exec(definition)?.[1] ?? '';
  }
  const found =
    /\b(?:c|co|con|cont|conte|content?)\s*=\s*(?:['"`[](.*?)['"`\]]\s*[,)]|([^\s,)]+))/i.exec(
      definition,
    );
  return foldCase(found?.[1] ?? found?.[2] ?? '') || null;
}

/**
 * Maps the lower-case name of a shadow table to its virtual table. Other names are returned
 * unchanged.
 */
export function ownerOfShadow(name: string): string {
  return name.replace(/_(node|rowid|parent|data|idx|content|docsize|config)$/, '');
}
