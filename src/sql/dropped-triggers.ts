/** Finds the triggers that migrations lose. DROP TABLE drops a table's triggers, and most tools do not recreate them in a rebuild. */
import { BASELINE, upSectionOf } from './migration-sections.ts';
import { foldCase } from './names.ts';
import { tableChangeAt } from './rebuilds.ts';
import { statementsOf } from './statements.ts';
import { Tokens } from './tokenizer.ts';

/** A trigger that was dropped with its table, which the migrations then replaced without it. */
export interface DroppedTrigger {
  /** The name of the trigger. */
  readonly name: string;
  /** The table that it was on. */
  readonly table: string;
}

/** The rows for `findDroppedTriggers`. */
export const READ_TRIGGERS = "SELECT sql FROM sqlite_schema WHERE type = 'trigger'";

interface Script {
  readonly id: number;
  readonly sql: string;
}

interface Trigger extends DroppedTrigger {
  /** The folded names that its table has had, the current one first. A rebuild may rename the old table. */
  readonly tables: string[];
  isDropped: boolean;
}

/** False if no statement of `sql` drops a table. */
export function mayDropTable(sql: string): boolean {
  return /\bdrop\b/i.test(sql);
}

/** `earlier` are scripts that create the triggers which existed before the scripts `applied` ran. */
export function findDroppedTriggers(
  earlier: readonly string[],
  applied: readonly string[],
): DroppedTrigger[] {
  if (!applied.some(mayDropTable)) return [];
  const triggers = new Map<string, Trigger>();
  for (const script of earlier) follow(script, triggers, new Set());
  for (const [key, { isDropped }] of triggers) if (isDropped) triggers.delete(key);
  const created = new Set<string>();
  for (const script of applied) follow(script, triggers, created);
  return [...triggers.values()]
    .filter(({ isDropped, tables }) => isDropped && tables.some((table) => created.has(table)))
    .map(({ name, table }) => ({ name, table }));
}

/** Adds the triggers of a list of migrations that its applied ones have dropped. It needs no read, and knows no other triggers. */
export function withDroppedTriggers<R extends { readonly applied: readonly { id: number }[] }>(
  result: R,
  migrations: readonly Script[],
): R & { droppedTriggers?: DroppedTrigger[] } {
  const ids = new Set(result.applied.map(({ id }) => id));
  if (ids.size === 0) return result;
  const droppedTriggers = findDroppedTriggers(
    scriptsOf(migrations.filter(({ id }) => !ids.has(id))),
    scriptsOf(migrations.filter(({ id }) => ids.has(id))),
  );
  return droppedTriggers.length > 0 ? { ...result, droppedTriggers } : result;
}

/** The parts of these migrations that run, in the order of their ids. */
export function scriptsOf(migrations: readonly Script[]): string[] {
  return [...migrations]
    .sort((a, b) => a.id - b.id)
    .map(({ sql }) => (sql.startsWith(BASELINE) ? '' : sql.slice(0, upSectionOf(sql).to)));
}

/** A sentence for a warning or a hint. */
export function describeDroppedTriggers(triggers: readonly DroppedTrigger[]): string {
  const list = triggers.map(({ name, table }) => `${name} on ${table}`).join(', ');
  return `a table rebuild drops these triggers, and no migration creates them again: ${list}`;
}

/** Updates `triggers`, by folded name, and the tables that are `created` and still exist. */
function follow(script: string, triggers: Map<string, Trigger>, created: Set<string>): void {
  for (const { sql } of statementsOf(script)) {
    const change = tableChangeAt(sql);
    if (change === null) followTrigger(new Tokens(sql), triggers);
    else if (change.verb === 'create') created.add(change.table);
    else if (change.verb !== 'addColumn') {
      created.delete(change.table);
      if (change.verb === 'rename') created.add(change.to);
      for (const trigger of triggers.values()) {
        if (trigger.isDropped || trigger.tables[0] !== change.table) continue;
        if (change.verb === 'rename') trigger.tables.unshift(change.to);
        else trigger.isDropped = true;
      }
    }
  }
}

function followTrigger(tokens: Tokens, triggers: Map<string, Trigger>): void {
  const isDrop = tokens.take('DROP', 'TRIGGER');
  if (!isDrop && !tokens.take('CREATE', 'TRIGGER')) return;
  if (!tokens.take('IF', 'EXISTS')) tokens.take('IF', 'NOT', 'EXISTS');
  const name = unqualified(tokens);
  const key = foldCase(name);
  if (isDrop) triggers.delete(key);
  else if (triggers.get(key)?.isDropped !== false && tokens.pass('ON')) {
    const table = unqualified(tokens);
    triggers.set(key, { name, table, tables: [foldCase(table)], isDropped: false });
  }
}

function unqualified(tokens: Tokens): string {
  const first = tokens.name();
  return tokens.take('.') ? tokens.name() : first;
}
