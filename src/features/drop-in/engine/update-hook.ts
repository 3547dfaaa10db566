/** `sqlite3_update_hook`: reports each changed row of a rowid table. */
import type { Pointer } from '../../../../wasm/sqlite/exports.ts';
import type { LocalDatabase } from './database.ts';
import { typedPointerTo } from './host-functions.ts';

/** `action` is the authorizer's code for INSERT, UPDATE or DELETE. It must not throw. */
export type UpdateListener = (action: number, schema: string, table: string, rowid: bigint) => void;

const DEFINITION = 'update hook';

export function hasUpdateHook(local: LocalDatabase): boolean {
  return local.definitions.has(DEFINITION);
}

/** Call it once for a connection, because its function pointer lasts as long. */
export function listenToUpdates(local: LocalDatabase, listener: UpdateListener): void {
  const { instance } = local;
  function hook(_data: 0, action: number, schema: Pointer, table: Pointer, rowid: bigint): void {
    local.interventions++;
    listener(action, instance.text(schema)!, instance.text(table)!, rowid);
  }
  const pointer = typedPointerTo(local, ['i32', 'i32', 'i32', 'i32', 'i64'], 'void', hook);
  local.x['sqlite3_update_hook']!(local.db, pointer, 0);
  // A replay would report the earlier rows of an open transaction.
  local.interventions++;
  local.definitions.set(DEFINITION, (other) => listenToUpdates(other, listener));
}
