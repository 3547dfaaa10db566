/**
 * Applies the rule of pulls to the overlay: after each pending action, it deletes the rows that the user would not receive.
 * Those are the rows that the action gave to another user or group, and the rows of a group that the user has left.
 */
import { Trusted } from '../../../../../wasm/sqlite/trusted.ts';
import type { WriterConnection } from '../../../../../wasm/sqlite/writer.ts';
import { foldCase, quotedName } from '../../../../sql/names.ts';
import type { CommandContext } from '../../../../state-machine/database/executor.ts';
import type { SqlValue } from '../../../../wire/value.ts';
import type { Values } from '../../apply/arguments.ts';
import type { TracedStatement } from '../../apply/row-trace.ts';
import type { Rule } from '../../apply/rules.ts';
import type { DeviceSchema, DeviceTable } from '../wire/pull.ts';
import { type Scope, scopeOf } from '../wire/pull-scopes.ts';
import type { DeviceState } from './state.ts';

/** Valid from one rebase to the next. */
export class Visibility {
  readonly #state: DeviceState;
  readonly #tables: readonly DeviceTable[];
  /** Undefined if devices do not receive the membership table. */
  readonly #members: (DeviceTable & { readonly user: string }) | undefined;
  /** Without the roles, a device also runs calls in groups that the user is not in. */
  readonly #checksRoles: boolean;
  /** The scopes of the replica, once they are needed. */
  #replicaScopes: ReadonlySet<Scope> | undefined;
  /** The tables in which a change can hide a group, with their group columns. Both are case-folded. */
  readonly #watched = new Map<string, string>();
  /** The groups that pending actions have created, and that the user has not left. */
  readonly #created = new Set<Scope>();
  /** The groups to check after the running action. */
  readonly #doubtful = new Map<Scope, SqlValue>();
  /** Those in which it has changed a membership of the user. */
  readonly #left = new Set<Scope>();

  constructor(state: DeviceState, { tables, definition }: DeviceSchema) {
    const { members, actions } = definition;
    const unfenced = Object.values(actions).flatMap((action) => action.unfenced ?? []);
    this.#state = state;
    this.#tables = tables;
    this.#checksRoles = members.role !== '';
    for (const table of tables) {
      const isMembers = table.name === members.table;
      if (isMembers) this.#members = { ...table, user: members.user };
      if (table.kind === 'group' && (isMembers || unfenced.includes(table.name)))
        this.#watched.set(foldCase(table.name), foldCase(table.owner));
    }
  }

  /** Whether `note` needs the values of a table's rows. */
  watches(table: string): boolean {
    return this.#watched.has(table);
  }

  /** An action starts. */
  begin(): void {
    this.#doubtful.clear();
    this.#left.clear();
  }

  note({ changes }: TracedStatement): void {
    const members = this.#members;
    for (const { table, before, after } of changes ?? []) {
      const column = this.#watched.get(table);
      if (column === undefined) continue;
      this.#doubt(after?.get(column));
      if (members === undefined || table !== foldCase(members.name)) continue;
      if (before?.get(foldCase(members.user)) !== this.#state.subject) continue;
      this.#doubt(before.get(column));
      this.#left.add(scopeOf('group', before.get(column) ?? null));
    }
  }

  #doubt(group: SqlValue | undefined): void {
    if (group !== undefined) this.#doubtful.set(scopeOf('group', group), group);
  }

  /** Ends a successful action. */
  hideRows(context: CommandContext, { createsGroup, unfenced }: Rule, values: Values): void {
    const own = values.get('group') as SqlValue | undefined;
    if (createsGroup) this.#created.add(scopeOf('group', own!));
    if (createsGroup || !this.#checksRoles) this.#doubt(own);
    for (const scope of this.#left) this.#created.delete(scope);
    const sql = new Trusted(context.writer);
    function remove({ name }: DeviceTable, where: string, owner: SqlValue): void {
      sql.run(`DELETE FROM ${quotedName(name)} WHERE ${where}`, owner);
      if (context.writer.changes() > 0) context.recordWrites([foldCase(name)]);
    }

    // The cluster does not do this work, so leaving a large group must not exceed the action's budget.
    withoutBudget(context, () => {
      for (const table of this.#tables) {
        if (table.kind !== 'user' || !unfenced.includes(table.name)) continue;
        const user = quotedName(table.owner);
        // Unlike `IS NOT`, these conditions use the index.
        for (const test of ['< ?', '> ?']) remove(table, `${user} ${test}`, this.#state.subject);
        remove(table, `${user} IS ?`, null);
      }
      for (const [scope, group] of this.#doubtful) {
        if (this.#receives(sql, scope, group)) continue;
        for (const table of this.#tables)
          if (table.kind === 'group') remove(table, `${quotedName(table.owner)} IS ?`, group);
      }
    });
  }

  #receives(sql: Trusted, scope: Scope, group: SqlValue): boolean {
    const { subject, scopes } = this.#state;
    const isNew = this.#created.has(scope);
    if (this.#members === undefined) {
      this.#replicaScopes ??= new Set(scopes.map((held) => held.scope));
      return isNew || this.#replicaScopes.has(scope);
    }
    const { name, owner, user } = this.#members;
    const members = `SELECT 1 FROM ${quotedName(name)} WHERE ${quotedName(owner)} = ?`;
    if (sql.run(`${members} AND ${quotedName(user)} = ? LIMIT 1`, group, subject).length > 0)
      return true;
    // A new group without members gets them from a trigger, which runs only in the cluster.
    return isNew && sql.run(`${members} LIMIT 1`, group).length === 0;
  }
}

function withoutBudget({ writer }: CommandContext, run: () => void): void {
  const { instance } = writer as WriterConnection;
  instance.meter.unmetered(() => instance.withoutLimits(run));
}
