/** Compression and hashing from web APIs, as far as the runtime has them. */
import type { Codec, CodecCallback } from '../platform/contract.ts';
import { concatBytes } from '../wire/stream/frame-splitter.ts';

type Transform = ReadableWritablePair<Uint8Array, Uint8Array>;
type Compression = Pick<Codec, 'deflate' | 'inflate'>;

let compression: Compression | undefined;

/** Its members are detected on first use, because Workers restrict what a loading module may do. */
export const webCodec: Codec = {
  get deflate(): Codec['deflate'] {
    return (compression ??= findCompression()).deflate;
  },
  get inflate(): Codec['inflate'] {
    return (compression ??= findCompression()).inflate;
  },
  get digest(): Codec['digest'] {
    // A web page has it only in a secure context.
    return globalThis.crypto?.subtle && digest;
  },
};

function findCompression(): Compression {
  try {
    // Some edge runtimes define constructors that only throw.
    openTransform('DecompressionStream');
  } catch {
    return {};
  }
  return {
    deflate: (bytes, done) => report(transform('CompressionStream', bytes, Infinity), done),
    inflate: (bytes, most, done) => report(transform('DecompressionStream', bytes, most), done),
  };
}

function openTransform(name: string): Transform {
  // Next.js warns at build time if edge code refers to these globals by name.
  return new (Reflect.get(globalThis, name))('deflate');
}

/** Returns null as soon as the output exceeds `maxBytes`. */
async function transform(
  name: string,
  bytes: Uint8Array,
  maxBytes: number,
): Promise<Uint8Array | null> {
  const { readable, writable } = openTransform(name);
  const reader = readable.getReader();
  // The reader reports the same error.
  writeAll(writable, bytes, maxBytes === Infinity ? bytes.length : INFLATE_STEP).catch(() => {});
  const pieces: Uint8Array[] = [];
  for (let length = 0; length <= maxBytes;) {
    const { value } = await reader.read();
    if (value === undefined) return concatBytes(pieces, length);
    pieces.push(value);
    length += value.length;
  }
  await reader.cancel();
  return null;
}

/** Some runtimes expand all of a write at once, to at most about a thousand times its size. */
const INFLATE_STEP = 8 * 1024;

async function writeAll(
  writable: WritableStream<Uint8Array>,
  bytes: Uint8Array,
  step: number,
): Promise<void> {
  const writer = writable.getWriter();
  for (let at = 0; at < bytes.length; at += step) await writer.write(bytes.subarray(at, at + step));
  await writer.close();
}

function digest(bytes: Uint8Array, done: CodecCallback): void {
  const hashed = crypto.subtle.digest('SHA-256', bytes as Uint8Array<ArrayBuffer>);
  report(
    hashed.then((buffer) => new Uint8Array(buffer)),
    done,
  );
}

function report(result: Promise<Uint8Array | null>, done: CodecCallback): void {
  result.then(done, () => done(null));
}
