/** Reader threads by workers, where the page is isolated: elsewhere browsers share no memory. */
import { type OpenThreads, threadPoolOver } from '../../node/reads/thread-pool.ts';
import type { ReaderThreads } from '../../platform/reader-threads.ts';

/** What a node's pool is made with, loaded where this page or worker may start threads; undefined where it may not. */
export function openBrowserThreads(): OpenThreads | undefined {
  const threads = createBrowserThreads();
  return threads && threadPoolOver(threads);
}

function createBrowserThreads(): ReaderThreads | undefined {
  const { crossOriginIsolated, navigator } = globalThis;
  // Some builds of WebKit say that a page is isolated, and share nothing all the same.
  if (!crossOriginIsolated || typeof SharedArrayBuffer === 'undefined') return undefined;
  if (typeof Worker === 'undefined') return undefined;
  return {
    processors: navigator.hardwareConcurrency,
    start(events) {
      // Bundlers follow a worker's script only when it is written in this way.
      const worker = new Worker(new URL('./reader-thread.js', import.meta.url), {
        type: 'module',
        name: 'quorlite reader',
      });
      let over = false;
      function fail(reason: unknown): void {
        if (over) return;
        over = true;
        worker.terminate();
        events.failed(new Error(`the worker failed: ${reason ?? 'its script cannot be loaded'}`));
      }
      worker.onmessage = ({ data }) => {
        if (!over) events.message(data);
      };
      worker.onerror = (event: { readonly message?: unknown; preventDefault?(): void }) => {
        event.preventDefault?.();
        fail(event.message);
      };
      worker.onmessageerror = () => fail('a message cannot be read');
      return {
        send: (message, moved = []) => worker.postMessage(message, moved),
        terminate() {
          over = true;
          worker.terminate();
        },
      };
    },
  };
}
