/** Extends loopback-only.mjs to Bun's `fetch`, which does not use `node:net`. */
import './loopback-only.mjs';

globalThis.fetch = new Proxy(fetch, {
  apply(original, receiver, args) {
    const { hostname } = new URL(args[0].url ?? args[0]);
    if (['127.0.0.1', ''].includes(hostname)) return Reflect.apply(original, receiver, args);
    return Promise.reject(new Error(`the test allows no connection to ${hostname}`));
  },
});
