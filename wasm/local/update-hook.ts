/** `sqlite3_update_hook`: reports each changed row of a rowid table. */
import type { Pointer } from '../sqlite/exports.ts';
import type { LocalDatabase } from './database.ts';

/** `action` is the authorizer's code for INSERT, UPDATE or DELETE. It must not throw. */
export type UpdateListener = (action: number, schema: string, table: string, rowid: bigint) => void;

const I32 = 0x7f;
const I64 = 0x7e;
const NAME = [1, 0x61];

/** A module that exports its only import, which has the hook's 64-bit parameter. */
const ADAPTER = Uint8Array.of(
  ...[0, 0x61, 0x73, 0x6d, 1, 0, 0, 0],
  ...[1, 9, 1, 0x60, 5, I32, I32, I32, I32, I64, 0],
  ...[2, 7, 1, ...NAME, ...NAME, 0, 0],
  ...[7, 5, 1, ...NAME, 0, 0],
);

/** Call it once for a connection, because its function pointer lasts as long. */
export function listenToUpdates(local: LocalDatabase, listener: UpdateListener): void {
  const { instance } = local;
  function hook(_data: 0, action: number, schema: Pointer, table: Pointer, rowid: bigint): void {
    listener(action, instance.text(schema)!, instance.text(table)!, rowid);
  }
  const { exports } = new WebAssembly.Instance(new WebAssembly.Module(ADAPTER), { a: { a: hook } });
  local.x['sqlite3_update_hook']!(local.db, local.pointerTo(exports['a']!), 0);
}
