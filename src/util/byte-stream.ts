/** Creates streams of bytes, also in a Worker whose compatibility date is before 2022-11-30, where `new ReadableStream` throws. */

/** Whether this is a Worker in which the compatibility flag is off. */
export function lacksWorkerFlag(flag: string): boolean {
  return Reflect.get(globalThis, 'Cloudflare')?.compatibilityFlags?.[flag] === false;
}

/** Like `new ReadableStream`, but `start` must be synchronous, and the reader may get other chunk boundaries. */
export function byteStream<Chunk extends Uint8Array = Uint8Array>(
  source: UnderlyingDefaultSource<Chunk>,
  strategy?: QueuingStrategy<Chunk>,
): ReadableStream<Chunk> {
  if (lacksWorkerFlag('streams_enable_constructors')) return pipedStream(source);
  return new ReadableStream(source, strategy);
}

/** Writes the source to a pipe. It pulls one chunk ahead of the reader, and notices a cancellation at the next chunk. */
function pipedStream<Chunk extends Uint8Array>(
  source: UnderlyingDefaultSource<Chunk>,
): ReadableStream<Chunk> {
  const { readable, writable } = new TransformStream<Chunk, Chunk>();
  const writer = writable.getWriter();
  let isOpen = true;
  let chunks = 0;
  let written = Promise.resolve();

  function end(action: () => unknown): void {
    if (isOpen) new Promise((resolve) => resolve(action())).catch(() => {});
    isOpen = false;
  }

  const controller: ReadableStreamDefaultController<Chunk> = {
    get desiredSize() {
      return writer.desiredSize;
    },
    enqueue(chunk) {
      chunks++;
      written = writer.write(chunk).catch((reason) => end(() => source.cancel?.(reason)));
    },
    close: () => end(() => writer.close()),
    error: (reason) => end(() => writer.abort(reason)),
  };

  async function pump(): Promise<void> {
    // A pull without a chunk means that the source has stopped, or pushes its chunks.
    for (let before = -1; before < chunks;) {
      before = chunks;
      await written;
      if (isOpen) await source.pull?.(controller);
    }
  }

  source.start?.(controller);
  pump().catch(controller.error);
  return readable;
}
