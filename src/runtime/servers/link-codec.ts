/** Compression and hashing for links, in short steps on the event loop. The web APIs would wait for the runtime's thread pool. */
import { createHash } from 'node:crypto';
import type { Codec, CodecCallback } from '../../platform/contract.ts';
import { plainBytes } from '../buffers.ts';

const DIGEST_STEP_BYTES = 1024 * 1024;

/** Links compress at most `BLOCK_BYTES` in one call. */
export const linkCodec: Codec = {
  deflate: (bytes, done) => report(() => zlib().deflateSync(bytes), done),
  inflate: (bytes, maxOutputLength, done) =>
    report(() => zlib().inflateSync(bytes, { maxOutputLength }), done),
  digest,
};

function zlib(): typeof import('node:zlib') {
  return process.getBuiltinModule('node:zlib');
}

function report(work: () => Buffer, done: CodecCallback): void {
  try {
    setImmediate(done, plainBytes(work()));
  } catch {
    setImmediate(done, null);
  }
}

function digest(bytes: Uint8Array, done: CodecCallback): void {
  const hash = createHash('sha256');
  function step(start: number): void {
    const end = start + DIGEST_STEP_BYTES;
    hash.update(bytes.subarray(start, end));
    if (end < bytes.length) setImmediate(step, end);
    else report(() => hash.digest(), done);
  }
  step(0);
}
