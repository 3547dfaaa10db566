/**
 * The identity file, which records the replica id, cluster id and boot history. It is replaced
 * atomically and durably.
 */
import type { FileFolder } from '../platform/files.ts';
import { assert } from '../util/assert.ts';
import { type ByteReader, readCounted } from '../wire/bytes.ts';
import type { Identity, IdentityStore } from './contract.ts';
import { decodeEnvelope, encodeEnvelope } from './envelope.ts';
import {
  corruptFile,
  guardFiles,
  readWhole,
  replaceFile,
  replaceInSteps,
  settle,
  storageFailed,
} from './file-io.ts';
import { IDENTITY_BYTES_MAX } from './limits.ts';
import { SyncRunner, type SyncSteps } from './syncs.ts';

export const IDENTITY_FILE = 'identity';
/** `QLID`. */
const FORMAT = { magic: 0x44494c51, version: 4 };
/** Appends `leaseMs` (rule Q8). It is written only while that is above 0, which needs feature level 4. */
const FORMAT_WITH_LEASE = { ...FORMAT, version: 5 };
/** Appends `leaseMs` and `uploaded`. It is written only with the latter, which needs feature level 6. */
const FORMAT_WITH_UPLOAD = { ...FORMAT, version: 6 };

/**
 * `load` throws `CORRUPT` for a corrupt file, because a replica that guessed its identity might
 * vote twice (rule M6). Both methods throw `STORAGE_FAILED` on an I/O error.
 */
export function createIdentityStore(folder: FileFolder): IdentityStore {
  let onFailure: ((error: Error) => void) | undefined;
  const runner = new SyncRunner((error) =>
    onFailure?.(storageFailed(folder.label, error, 'unknown')),
  );
  let queued: Uint8Array | null = null;
  function* saveQueued(): SyncSteps {
    while (queued !== null) {
      const bytes = queued;
      queued = null;
      yield* replaceInSteps(folder, IDENTITY_FILE, bytes);
    }
  }
  return {
    load: () => guardFiles(folder.label, () => loadIdentity(folder)),
    save(identity) {
      queued = null;
      runner.finish();
      guardFiles(folder.label, () => replaceFile(folder, IDENTITY_FILE, fileBytes(identity)));
    },
    saveInBackground(identity, failed) {
      queued = fileBytes(identity);
      onFailure = failed;
      if (runner.isRunning) return;
      runner.run(saveQueued(), true, (error) => {
        const failure = settle(folder.label, error, () => {});
        if (failure !== null) failed(failure);
      });
    },
    cancel: () => runner.cancel(),
  };
}

function fileBytes(identity: Identity): Uint8Array {
  const bytes = encodeIdentity(identity);
  assert(bytes.length <= IDENTITY_BYTES_MAX, 'an identity is small');
  return bytes;
}

export function createMemoryIdentityStore(): IdentityStore {
  let saved: Uint8Array | null = null;
  return {
    load: () => (saved === null ? null : decodeIdentity(saved)),
    save: (identity) => {
      saved = encodeIdentity(identity);
    },
  };
}

function loadIdentity(folder: FileFolder): Identity | null {
  if (!folder.exists(IDENTITY_FILE)) return null;
  const bytes = readWhole(folder, IDENTITY_FILE, IDENTITY_BYTES_MAX);
  const identity = bytes === null ? null : decodeIdentity(bytes);
  if (identity === null)
    throw corruptFile(`${folder.label}/${IDENTITY_FILE}`, 0, 'the identity is damaged');
  return identity;
}

export function encodeIdentity(identity: Identity): Uint8Array {
  const { leaseMs = 0, uploaded } = identity;
  const format = uploaded ? FORMAT_WITH_UPLOAD : leaseMs ? FORMAT_WITH_LEASE : FORMAT;
  return encodeEnvelope(format, (out) => {
    out.u53(identity.replica);
    out.u53(identity.cluster);
    out.u53(identity.boot);
    out.uint(identity.lineage.length);
    for (const mark of identity.lineage) out.u53(mark);
    out.text(identity.osBootId);
    out.u8(identity.relaxed ? 1 : 0);
    out.text(identity.promise);
    out.uint(identity.peers.length);
    for (const peer of identity.peers) {
      out.u53(peer.replica);
      out.u53(peer.boot);
      out.u53(peer.mark);
      out.u53(peer.index);
    }
    out.text(identity.engine ?? '');
    if (format !== FORMAT) out.uint(leaseMs);
    if (!uploaded) return;
    out.u53(uploaded.index);
    out.u32(uploaded.crc);
  });
}

export function decodeIdentity(bytes: Uint8Array): Identity | null {
  return (
    decodeEnvelope(FORMAT, bytes, readIdentity) ??
    decodeEnvelope(FORMAT_WITH_LEASE, bytes, (input) => ({
      ...readIdentity(input),
      leaseMs: input.uint(),
    })) ??
    decodeEnvelope(FORMAT_WITH_UPLOAD, bytes, (input) => ({
      ...readIdentity(input),
      leaseMs: input.uint(),
      uploaded: { index: input.u53(), crc: input.u32() },
    }))
  );
}

function readIdentity(input: ByteReader): Identity {
  const identity: Identity = {
    replica: input.u53(),
    cluster: input.u53(),
    boot: input.u53(),
    lineage: readCounted(input, () => input.u53()),
    osBootId: input.text(),
    relaxed: input.u8() === 1,
    promise: input.text(),
    peers: readCounted(input, () => ({
      replica: input.u53(),
      boot: input.u53(),
      mark: input.u53(),
      index: input.u53(),
    })),
  };
  const engine = input.text();
  return engine === '' ? identity : { ...identity, engine };
}
