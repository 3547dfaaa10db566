/** Opens folders with encryption, as a start of a node does. */

import { randomFillSync } from 'node:crypto';
import { bytesToHex } from '@noble/hashes/utils.js';
import { expect } from 'vitest';
import { OutboxFile } from '../../src/features/devices/offline/outbox-file.ts';
import type { FileFolder } from '../../src/platform/files.ts';
import { nodeCipher } from '../../src/runtime/servers/cipher.ts';
import { createSnapshotStore } from '../../src/storage/checkpoint/snapshot-store.ts';
import type { IdentityStore, LogStore, SnapshotStore } from '../../src/storage/contract.ts';
import type { CipherOptions } from '../../src/storage/encryption/contract.ts';
import { openEncryptedFolder } from '../../src/storage/encryption/folder.ts';
import { SimulatedCrash } from '../../src/storage/faulty-folder.ts';
import { writeFully } from '../../src/storage/file-io.ts';
import { createIdentityStore } from '../../src/storage/identity.ts';
import { createMemoryFolder, type MemoryFolder } from '../../src/storage/memory-folder.ts';
import { type Entry, EntryKind, makeEntry } from '../../src/wire/entry.ts';
import type { Later } from './checkpoint-runs.ts';
import { write } from './conformance/log-store.ts';
import { World } from './conformance/snapshot-store.ts';
import { openStore } from './log-runs.ts';
import { ManualTime } from './manual-time.ts';

export const KEY_A: string = 'a1'.repeat(32);
export const KEY_B: string = 'b2'.repeat(32);
export const KEY_C: string = 'c3'.repeat(32);

export const CIPHER: CipherOptions = {
  cipher: nodeCipher,
  entropy: { fill: (out) => void randomFillSync(out) },
};

export function encrypted(
  raw: FileFolder,
  encryptionKey: string = KEY_A,
  ...previousEncryptionKeys: string[]
): FileFolder {
  return openEncryptedFolder(raw, { ...CIPHER, encryptionKey, previousEncryptionKeys });
}

/** The bytes of every file, as hex. */
export function contentsOf(raw: MemoryFolder): Record<string, string> {
  return Object.fromEntries(
    raw.list().map((name) => [name, Buffer.from(raw.contentOf(name)).toString('hex')]),
  );
}

/** Creates or replaces a file, durably. */
export function put(folder: FileFolder, name: string, bytes: Uint8Array): void {
  const handle = folder.open(name, { create: true });
  handle.truncate(0);
  writeFully(handle, bytes, 0);
  handle.sync();
  handle.close();
  folder.syncFolder();
}

export function copyOf(raw: MemoryFolder, later?: Later): MemoryFolder {
  const copy = createMemoryFolder({ later: later?.push });
  for (const name of raw.list()) put(copy, name, raw.contentOf(name));
  return copy;
}

/** It is in the identity, every log entry, the checkpoint and every outbox record. */
export const MARKER = 'top-secret-marker';

/** What a store has made durable, as the number of its last round. */
export interface Rounds {
  identity: number;
  log: number;
  checkpoint: number;
  outbox: number;
}

/** All stores of a node and a device in one folder. Opening verifies their content. */
export class Stores {
  readonly durable: Rounds;
  readonly #later: Later;
  readonly #identity: IdentityStore;
  readonly #log: LogStore;
  readonly #snapshots: SnapshotStore;
  readonly #outbox: OutboxFile;

  /** `later` must complete the folder's syncs. `durable` is kept up to date. */
  constructor(folder: FileFolder, later: Later, durable: Rounds = noRounds()) {
    this.durable = durable;
    this.#later = later;
    this.#identity = createIdentityStore(folder);
    const boot = this.#identity.load()?.boot ?? 0;
    this.#log = openStore(folder, { mode: 'durable' }, new ManualTime());
    const { compacted, entries } = this.#log.open(durable.log > 0);
    for (const entry of entries)
      expect(bytesToHex(entry.bytes)).toBe(bytesToHex(entryOf(entry.index).bytes));
    this.#snapshots = createSnapshotStore({ folder });
    const found = this.#snapshots.open();
    const checkpoint = found?.content.meta.index ?? 0;
    if (found) worldOf(checkpoint).expectIn(found.content);
    found?.content.close();
    let outbox = 0;
    this.#outbox = new OutboxFile(folder, { contentBytes: 1e9, writeAll() {} }, (records) => {
      while (records.remaining > 0) expect(records.text()).toBe(`${MARKER} ${++outbox}`);
    });
    const rounds = { identity: boot, log: compacted.index + entries.length, checkpoint, outbox };
    for (const [name, round] of Object.entries(rounds) as [keyof Rounds, number][]) {
      if (round < durable[name]) throw new Error(`${name} has ${round}, not ${durable[name]}`);
    }
    Object.assign(durable, rounds);
  }

  /** Writes to every store. With `compacts`, nothing older than the previous round remains. */
  round(compacts: boolean = false): this {
    const { durable } = this;
    const done = (name: keyof Rounds) => (error: Error | null) => {
      if (error) throw error.cause instanceof SimulatedCrash ? error.cause : error;
      durable[name]++;
    };
    const rest = { lineage: [], osBootId: '', relaxed: false, peers: [] };
    const boot = durable.identity + 1;
    this.#identity.save({ ...rest, replica: 7, cluster: 8, boot, promise: MARKER });
    durable.identity++;
    this.#log.append(write([entryOf(durable.log + 1)]), done('log'));
    this.#outbox.out.text(`${MARKER} ${durable.outbox + 1}`);
    this.#outbox.flush(done('outbox'));
    const cut = worldOf(durable.checkpoint + 1, durable.checkpoint).cut(0);
    this.#snapshots.write(cut, this.#later.push, done('checkpoint'));
    this.#later.drain();
    if (compacts) this.#log.compact(durable.log - 1, 1);
    return this;
  }
}

export function noRounds(): Rounds {
  return { identity: 0, log: 0, checkpoint: 0, outbox: 0 };
}

function entryOf(index: number): Entry {
  const payload = new TextEncoder().encode(`${MARKER} ${index} `.repeat(40));
  return makeEntry(1, index, EntryKind.commands, payload);
}

function worldOf(round: number, index: number = round): World {
  const world = new World();
  for (let page = 1; page <= 5; page++) world.page(page, (page + round) % 256);
  world.set('keys', 'marker', `${MARKER} ${round}`);
  world.index = index;
  return world;
}
