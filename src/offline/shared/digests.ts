/** Computes a device's digests on its writer, because a server may ask for those of staged rows. */
import type { Writer } from '../../../wasm/engine.ts';
import { bindExact } from '../../../wasm/sqlite/exact-values.ts';
import { digestOf, fromWhere, type Work } from '../../node/sharing/snapshot.ts';
import { quotedName } from '../../sql/names.ts';
import { ByteReader } from '../../wire/bytes.ts';
import type { Comparison, DeviceTable, ScopeDigests } from '../../wire/sharing/pull.ts';
import { isInScope, type Scope, stringBytes } from '../../wire/sharing/pull-scopes.ts';
import type { DeviceState } from './state.ts';

export function* deviceDigests(
  writer: Writer,
  state: DeviceState,
  wanted: Comparison | 'all',
): Work<ScopeDigests[]> {
  const scopes = wanted === 'all' ? state.scopes.map(({ scope }) => scope) : wanted.scopes;
  const digests: ScopeDigests[] = [];
  for (const scope of scopes) {
    const tables: number[] = [];
    for (const [at, table] of (state.schema?.tables ?? []).entries()) {
      const isWanted = isInScope(table, scope) && (wanted === 'all' || wanted.tables.includes(at));
      tables.push(isWanted ? yield* digest(writer, table, scope) : 0);
    }
    digests.push({ scope, tables });
  }
  return digests;
}

function digest(writer: Writer, table: DeviceTable, scope: Scope): Work<number> {
  const rows = writer.prepare(
    `SELECT ${table.columns.map(quotedName)} ${fromWhere(table, false)}`,
  )!;
  bindExact(rows, new ByteReader(stringBytes(scope), 1));
  return digestOf(writer, rows, () => true);
}
