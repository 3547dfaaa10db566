/**
 * Stores each record of the file log as one frame, bound to its segment's name and its offset.
 *
 * Decoding puts each authentic record at the offset of its frame, so recovery and salvage apply
 * rules D5 and D6 to the result unchanged. To them, a frame that fails authentication is a record
 * that fails its checksum. Preallocated zeros stay zeros.
 */
import { RECORD_ALIGN, readHeader } from '../file-log/record.ts';
import type { SegmentCodec } from './contract.ts';
import { FRAME_BYTES, frameKey, hasFrameMagic, openFrame, sealFrame } from './frames.ts';
import { Binding, type DataKeys, u32At } from './keyring.ts';

/** A record's magic without a header, which recovery takes for a damaged record. */
const DAMAGED = /* @__PURE__ */ new TextEncoder().encode('QLOG');
const LENGTH_AT = 8;

export class SealedSegments implements SegmentCodec {
  readonly overhead: number = FRAME_BYTES;
  readonly current: number;
  isChanging: boolean;
  readonly #keys: DataKeys;
  #name = '';
  #binding = new Binding('');

  constructor(keys: DataKeys, isChanging: boolean) {
    this.#keys = keys;
    this.current = keys.current;
    this.isChanging = isChanging;
  }

  encode(name: string, position: number, records: Uint8Array, key: number): Uint8Array {
    if (key === 0) return records;
    let bytes = records.length;
    for (let at = 0; at < records.length; at += u32At(records, at + LENGTH_AT))
      bytes += FRAME_BYTES;
    const stored = new Uint8Array(bytes);
    const binding = this.#bindingOf(name);
    for (let at = 0, to = 0; at < records.length;) {
      const record = records.subarray(at, at + u32At(records, at + LENGTH_AT));
      const frame = stored.subarray(to, to + record.length + FRAME_BYTES);
      sealFrame(this.#keys, frame, binding.at(position + to), record, key);
      at += record.length;
      to += frame.length;
    }
    return stored;
  }

  decode(name: string, stored: Uint8Array): { content: Uint8Array; key: number } | null {
    const asPlain = this.#keys.acceptsPlain ? { content: stored, key: 0 } : null;
    if (readHeader(stored, 0) !== null) return asPlain;
    const binding = this.#bindingOf(name);
    const content = new Uint8Array(stored.length);
    let key = 0;
    for (let at = 0; at < stored.length;) {
      const isFrame = hasFrameMagic(stored, at);
      const record = isFrame ? openFrame(this.#keys, binding, stored, at) : null;
      if (record === null) {
        if (isFrame && at + DAMAGED.length <= stored.length) content.set(DAMAGED, at);
        at += RECORD_ALIGN;
      } else {
        key ||= frameKey(stored, at);
        content.set(record, at);
        at += record.length + FRAME_BYTES;
      }
    }
    // Without an authentic frame, it may be a plain segment whose first record is damaged.
    return key === 0 && asPlain !== null ? asPlain : { content, key };
  }

  #bindingOf(name: string): Binding {
    if (name !== this.#name) this.#binding = new Binding(`log ${name}`);
    this.#name = name;
    return this.#binding;
  }
}
