/** Tests `onApplied` in each runtime with the guides' programs, changing only their ports. */
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { ciOrCampaign } from '../support/campaign.ts';
import { fencedBlocks } from '../support/doc-blocks.ts';
import { eventually, freePorts, patientClient } from '../support/process-cluster.ts';
import { startProgram } from '../support/program-kit.ts';
import { serverRuntime } from '../support/runtimes.ts';
import { WORKER_HOSTS } from './worker-hosts.ts';

const TIMEOUT_MS = 90_000;
const undo: (() => unknown)[] = [];
afterEach(async () => {
  for (const step of undo.splice(0).reverse()) await step();
});

function programOf(guide: string): string {
  const found = fencedBlocks(`docs/guides/${guide}.md`).filter(
    ({ code, run }) => code.includes('onApplied') && !run,
  );
  expect(found).toHaveLength(1);
  return found[0]!.code;
}

/**
 * The message that a listener connected by `open` receives for a write through the node at `url`.
 */
async function heardOf(url: string, open: () => Promise<string[]>): Promise<string> {
  const client = patientClient(url);
  undo.push(() => client.close());
  await client.execute('CREATE TABLE notes (id INTEGER PRIMARY KEY, text TEXT)');
  const said = await eventually(() => open().catch(() => null));
  await client.execute("INSERT INTO notes (text) VALUES ('hello')");
  return eventually(() => said[0]);
}

/** Collects a WebSocket's messages. Resolves when it is open. */
async function openSocket(url: string): Promise<string[]> {
  const said: string[] = [];
  const socket = new WebSocket(url.replace('http', 'ws'));
  undo.push(() => socket.terminate());
  socket.on('message', (text) => said.push(String(text)));
  await once(socket, 'open');
  return said;
}

/** Collects the messages of an event stream. */
async function openEvents(url: string): Promise<string[]> {
  const said: string[] = [];
  const ending = new AbortController();
  undo.push(() => ending.abort());
  const { body } = await fetch(url, { signal: ending.signal });
  void (async () => {
    for await (const part of body!.pipeThrough(new TextDecoderStream())) said.push(part);
  })().catch(() => {});
  return said;
}

const SERVERS = [
  ['deno', openEvents, 'data: changed\n\n'],
  ['bun', openSocket, 'notes'],
] as const;

for (const [name, open, news] of SERVERS) {
  const runtime = serverRuntime(name);
  test.skipIf(runtime.missing !== '')(
    `the guide's server notifies listeners of writes: ${name} ${runtime.missing}`,
    {
      timeout: TIMEOUT_MS,
    },
    async () => {
      const [node, app] = await freePorts(2);
      const code = programOf(name)
        .replaceAll('4001', String(node))
        .replaceAll(/\b(8000|3000)\b/g, String(app));
      undo.push(startProgram(runtime, code));
      const heard = await heardOf(`http://127.0.0.1:${node}`, () =>
        open(`http://127.0.0.1:${app}`),
      );
      expect(heard).toBe(news);
    },
  );
}

for (const { column, missing, create } of ciOrCampaign(WORKER_HOSTS.slice(1), WORKER_HOSTS)) {
  test.skipIf(missing !== '')(
    `the guide's Durable Object notifies its sockets: ${column} ${missing}`,
    {
      timeout: TIMEOUT_MS,
    },
    async () => {
      const folder = mkdtempSync(join(tmpdir(), 'quorlite-applied-'));
      undo.push(() => rmSync(folder, { recursive: true }));
      const entry = join(folder, 'index.js');
      writeFileSync(
        entry,
        programOf('workers-recipes').replace('env.QUORLITE_SECRET_API', "'none'"),
      );
      const worker = await create({ entry });
      undo.push(() => worker.destroy());
      await worker.start();
      const heard = await heardOf(worker.url, () => openSocket(`${worker.url}/changes`));
      expect(heard).toBe('changed');
    },
  );
}
