/**
 * The `worker.js` of `dist/browser`. Chromium caches the compiled code of a worker's dynamic imports, but compiles its
 * static imports at every start. This file must therefore import no values.
 */
import type { FromWorker } from './worker-messages.ts';

const worker = globalThis as unknown as {
  postMessage(message: FromWorker): void;
  onmessage(event: MessageEvent): void;
};

/** Messages that arrive before their handler has loaded. */
const early: MessageEvent[] = [];
worker.onmessage = (event) => early.push(event);

function install({ receive }: typeof import('./worker-handler.ts')): void {
  worker.onmessage = receive;
  for (const event of early.splice(0)) receive(event);
}

function reportFailure(cause: unknown): void {
  const error = {
    code: 'NOT_READY',
    message: `the node's worker cannot load its code: ${cause}`,
    outcome: 'not-applied',
    hint: 'serve all scripts of the build, and include them in your precache list',
  } as const;
  worker.postMessage({ type: 'stopped', error, again: 'later' });
}

import('./worker-handler.ts').then(install, reportFailure);
