/** One-line descriptions of log operations. */

/** An operation decoded from the log or returned by the API. */
export interface ShownOperation {
  readonly op: string;
  readonly sql?: string | undefined;
  readonly statements?: readonly { readonly sql: string }[] | undefined;
  readonly migrations?: readonly { readonly id: number; readonly name: string }[] | undefined;
  readonly patch?: { readonly [name: string]: number } | undefined;
}

const WITHOUT_TEXT: { readonly [op: string]: string } = {
  openSession: 'a client opens a session',
  evictSession: 'a node evicts an idle session',
  closeSession: 'a client closes its session',
  tick: 'expiry tick',
};

/** A module's operation has its name in `sql`. */
export function describeOperation(operation: ShownOperation): string {
  const { op, sql, statements, migrations, patch } = operation;
  if (sql !== undefined) return oneLine(sql);
  if (statements !== undefined) return oneLine(statements.map((one) => one.sql).join('; '));
  if (migrations !== undefined) {
    return `migrations: ${migrations.map(({ id, name }) => `${id} ${name}`).join(', ')}`;
  }
  if (patch === undefined) return WITHOUT_TEXT[op] ?? op;
  const set = Object.entries(patch).map(([name, value]) => `${name} = ${value}`);
  return `settings: ${set.join(', ')}`;
}

/** Collapses whitespace. */
export function oneLine(text: string): string {
  return text.replace(/\s+/g, ' ').trim();
}
