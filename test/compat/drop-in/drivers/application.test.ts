/** A small application, unmodified, as three instances that are the cluster. test/campaigns/applications runs large ones. */

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFailed, onTestFinished, test } from 'vitest';
import { ensureBuilt } from '../../../support/build.ts';
import { REPLACEABLE } from '../../../support/driver-process.ts';
import {
  createWhile,
  embeddedMembers,
  leaderAmong,
  type Member,
} from '../../../support/embedded-members.ts';

const REGISTER = new URL('../../../../dist/node/register.js', import.meta.url).href;
const SERVER = join(import.meta.dirname, 'notes-server.mjs');

async function start({ env }: Member): Promise<{ child: ChildProcess; url: string }> {
  const cwd = mkdtempSync(join(tmpdir(), 'quorlite-application-'));
  const child = spawn(process.execPath, ['--import', REGISTER, SERVER], {
    cwd,
    env: { ...process.env, ...REPLACEABLE, ...env, QUORLITE_BEGIN: 'immediate' },
  });
  const exited = once(child, 'exit');
  let log = '';
  child.stderr.on('data', (text) => (log += text));
  onTestFailed(() => void process.stderr.write(log));
  onTestFinished(async () => {
    child.kill('SIGKILL');
    await exited;
    rmSync(cwd, { recursive: true, force: true });
  });
  const ended = exited.then(() => Promise.reject(new Error('the application ended')));
  const [port] = await Promise.race([once(child.stdout, 'data'), ended]);
  return { child, url: `http://127.0.0.1:${Number(String(port))}` };
}

async function request(url: string, title?: string): Promise<unknown> {
  const response = await fetch(url, title === undefined ? {} : { method: 'POST', body: title });
  if (!response.ok) throw new Error(await response.text());
  return response.json();
}

test('no request to two instances fails while the leader is killed', {
  timeout: 120_000,
}, async () => {
  ensureBuilt();
  const members = await embeddedMembers();
  const instances = await Promise.all(members.map(start));
  const [leader] = instances.splice(await leaderAmong(members), 1);
  const creators = instances.map(
    ({ url }) =>
      (title: string) =>
        request(url, title),
  );
  const titles = await createWhile(creators, async () => leader!.child.kill('SIGKILL'));
  for (const { url } of instances)
    expect(((await request(url)) as string[]).sort()).toEqual(titles.sort());
});
