/** Preloaded into a node on Node.js. It writes the bytes of its heap, buffers and WebAssembly to the file `SOAK_MEMORY`. */
import { renameSync, writeFileSync } from 'node:fs';
import { isMainThread } from 'node:worker_threads';

const REPORT_MS = 1000;
const file = process.env.SOAK_MEMORY;

function report() {
  const { heapUsed, external } = process.memoryUsage();
  writeFileSync(`${file}.tmp`, String(heapUsed + external));
  renameSync(`${file}.tmp`, file);
}

if (isMainThread) setInterval(report, REPORT_MS).unref();
