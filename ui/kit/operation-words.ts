/** What an operation of the log does, in a line for people: its SQL, or a few words. */

/** An operation as the log has it, or as the API shows it. */
export interface ShownOperation {
  readonly op: string;
  readonly sql?: string | undefined;
  readonly statements?: readonly { readonly sql: string }[] | undefined;
  readonly migrations?: readonly { readonly id: number; readonly name: string }[] | undefined;
  readonly patch?: { readonly [name: string]: number } | undefined;
}

const WITHOUT_TEXT: { readonly [op: string]: string } = {
  openSession: 'a client opens a session',
  closeSession: 'a client closes its session',
  tick: 'expiry tick',
};

/** See the file's comment. Modules' operations have their names as `sql`. */
export function operationWords(operation: ShownOperation): string {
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

/** Without line ends, and blanks that stand beside others. */
export function oneLine(text: string): string {
  return text.replace(/\s+/g, ' ').trim();
}
