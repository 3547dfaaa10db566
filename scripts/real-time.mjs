/**
 * Makes all code in `dist/node` use the real timers and clocks, so that an application's fake timers cannot stop a node,
 * a client or a driver. The sources keep the globals, which their own tests fake, and which browsers and Workers have.
 */
import { fileURLToPath } from 'node:url';

function source(name) {
  return fileURLToPath(new URL(`../src/runtime/servers/real-time/${name}`, import.meta.url));
}

const GLOBALS = source('globals.ts');
const MODULES = new Map([
  ['node:timers', GLOBALS],
  ['node:timers/promises', source('promises.ts')],
]);

/** For rolldown's `transform.inject`. */
export const REAL_GLOBALS = {
  setTimeout: [GLOBALS, 'setTimeout'],
  clearTimeout: [GLOBALS, 'clearTimeout'],
  setInterval: [GLOBALS, 'setInterval'],
  clearInterval: [GLOBALS, 'clearInterval'],
  setImmediate: [GLOBALS, 'setImmediate'],
  queueMicrotask: [GLOBALS, 'queueMicrotask'],
  performance: [GLOBALS, 'performance'],
  'process.nextTick': [GLOBALS, 'nextTick'],
  'Date.now': [GLOBALS, 'wallMs'],
};

/** A rolldown plugin. */
export const REAL_TIMER_MODULES = {
  name: 'real timers',
  resolveId: (name) => MODULES.get(name) ?? null,
};
