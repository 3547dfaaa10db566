/** The payload of an `engine` entry, which switches the cluster to another SQL engine (decision 0050). */
import { ByteReader, ByteWriter } from './bytes.ts';
import type { LogIndex } from './entry.ts';

export interface EngineChange {
  /** Engine names: name, version and hash, joined by `/`. */
  readonly from: string;
  readonly to: string;
  /** The last schema change that the leader has checked on `to`. After a later one, the entry has no effect. */
  readonly schemaAt: LogIndex;
}

export function encodeEngineChange({ from, to, schemaAt }: EngineChange): Uint8Array {
  const out = new ByteWriter(192);
  out.text(from);
  out.text(to);
  out.uint(schemaAt);
  return out.take();
}

export function decodeEngineChange(payload: Uint8Array): EngineChange {
  const input = new ByteReader(payload);
  return { from: input.text(), to: input.text(), schemaAt: input.uint() };
}
