/** The workerd benchmark: Durable Objects of one Worker, stored on the local disk. */
import { mkdirSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { freePort } from '../support/free-port.mjs';
import { configureWorker, prepareWorker, startWorker } from '../support/workerd.mjs';
import { figuresOf } from './loops.mjs';

const HERE = dirname(fileURLToPath(import.meta.url));

/** Measures from outside the Worker, because its clock does not advance during execution. */
export async function measureObjects(smoke) {
  const folder = await prepareWorker({ entry: join(HERE, 'worker.js') });
  const port = await freePort();
  configureWorker(folder, port, {});
  mkdirSync(join(folder, 'data'));
  const worker = startWorker(folder);
  const url = `http://127.0.0.1:${port}`;
  try {
    await untilListening(`${url}/rows?count=1`);
    const target = {
      rows: (count) => get(`${url}/rows?count=${count}`),
      cluster: async (size) => {
        const path = size === 1 ? 'alone' : 'nodes/1';
        // A Durable Object starts on its first request.
        if (size > 1) await Promise.all([2, 3].map((id) => fetch(`${url}/nodes/${id}/livez`)));
        return (concurrency, calls) =>
          get(`${url}/${path}?concurrency=${concurrency}&calls=${calls}`);
      },
    };
    return await figuresOf(target, smoke);
  } finally {
    await worker.end();
    rmSync(folder, { recursive: true, force: true });
  }
}

async function get(url) {
  const response = await fetch(url);
  const text = await response.text();
  if (!response.ok) throw new Error(`${url} returned ${response.status}: ${text}`);
}

async function untilListening(url) {
  while (!(await fetch(url).catch(() => null))) {
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
}
