/**
 * The index that maps file names to the files of an OPFS pool. Writes alternate between two slots,
 * so a torn write leaves the previous version and each update is atomic.
 *
 * Slot format: u32 magic `QLOP`, u32 length and u32 CRC-32C of the payload, then the payload as
 * JSON: `[sequence, [[name, number], …]]`.
 */
import { FileError } from '../../../platform/files.ts';
import { crc32c } from '../../../util/crc32c.ts';
import { fileError, writeAll } from './opfs-errors.ts';

const MAGIC = 0x504f4c51;
const HEADER_BYTES = 12;
const SLOT_BYTES = 64 * 1024;
const SLOTS = 2;

export class OpfsIndex {
  readonly #access: FileSystemSyncAccessHandle;
  readonly #label: string;
  #sequence = 0;

  constructor(access: FileSystemSyncAccessHandle, label: string) {
    this.#access = access;
    this.#label = label;
  }

  load(): Map<string, number> {
    let names = new Map<string, number>();
    for (let slot = 0; slot < SLOTS; slot++) {
      const found = this.#read(slot);
      if (found === null || found.sequence < this.#sequence) continue;
      this.#sequence = found.sequence;
      names = found.names;
    }
    return names;
  }

  /** The names are durable when this returns. */
  save(names: ReadonlyMap<string, number>): void {
    const sequence = this.#sequence + 1;
    const text = new TextEncoder().encode(JSON.stringify([sequence, [...names]]));
    const bytes = new Uint8Array(HEADER_BYTES + text.length);
    if (bytes.length > SLOT_BYTES) {
      throw new FileError('no-space', `${this.#label}: too many files`);
    }
    const view = new DataView(bytes.buffer);
    view.setUint32(0, MAGIC, true);
    view.setUint32(4, text.length, true);
    view.setUint32(8, crc32c(text), true);
    bytes.set(text, HEADER_BYTES);
    try {
      const at = (sequence % SLOTS) * SLOT_BYTES;
      writeAll(this.#access, bytes, at, `${this.#label}/index`);
      this.#access.flush();
    } catch (error) {
      throw fileError(`${this.#label}/index`, error);
    }
    this.#sequence = sequence;
  }

  close(): void {
    this.#access.close();
  }

  #read(slot: number): { sequence: number; names: Map<string, number> } | null {
    const bytes = new Uint8Array(SLOT_BYTES);
    const count = this.#access.read(bytes, { at: slot * SLOT_BYTES });
    const view = new DataView(bytes.buffer);
    const length = view.getUint32(4, true);
    if (view.getUint32(0, true) !== MAGIC || HEADER_BYTES + length > count) return null;
    // Zeros after the magic would pass, because the checksum of no bytes is 0.
    if (length === 0) return null;
    const text = bytes.subarray(HEADER_BYTES, HEADER_BYTES + length);
    if (crc32c(text) !== view.getUint32(8, true)) return null;
    const [sequence, names] = JSON.parse(new TextDecoder().decode(text)) as [
      number,
      [string, number][],
    ];
    return { sequence, names: new Map(names) };
  }
}
