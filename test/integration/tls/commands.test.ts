/** Tests the CLI against an encrypted cluster. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { ensureBuilt } from '../../support/build.ts';
import { runHere } from '../../support/cli.ts';
import { eventually, freePorts, MAIN } from '../../support/process-cluster.ts';
import { quorlite, run, scratch } from '../../support/tls.ts';

const LONG = { timeout: 110_000 };
const PIN = /sha256:[\da-f]{64}/;

/** Runs a command until the test ends; resolves with its output once that matches. */
async function running(args: readonly string[], ready: RegExp): Promise<string> {
  const child = spawn(process.execPath, [MAIN, ...args], {
    env: { ...process.env, NO_COLOR: '1' },
  });
  const ended = once(child, 'close');
  onTestFinished(async () => {
    child.kill();
    await ended;
  });
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (output += text));
  await eventually(() => ready.test(output) || child.exitCode !== null);
  expect(output).toMatch(ready);
  return output;
}

test('the commands reach a cluster by the fingerprint that config init printed', LONG, async () => {
  ensureBuilt();
  const folder = scratch();
  const [file, csv] = [join(folder, 'quorlite.toml'), join(folder, 'copy.csv')];
  const url = `https://127.0.0.1:${(await freePorts(1))[0]}`;
  const init = await quorlite('config', 'init', file, '--tls', 'auto', '--nodes', `1=${url}`);
  const pin = PIN.exec(init.out)![0];
  expect((await runHere(['tls', 'fingerprint', '--config', file])).stdout).toBe(`${pin}\n`);
  const token = 'the-api-secret-of-this-test';
  const folders = ['--data-dir', join(folder, 'data'), '--backup', join(folder, 'backups')];
  await running(['serve', '--config', file, '--secret-api', token, ...folders], /^ready /m);
  const commands = [
    ['sql', '-c', 'CREATE TABLE t AS SELECT 1 AS n'],
    ['export', csv, '--table', 't'],
    ['import', csv],
    ['cluster', 'status'],
    ['settings'],
    ['types'],
    ['backup', 'create'],
    ['backup', 'verify'],
    ['bench', '--http', '--rows', '20', '--seconds', '0.1', '--concurrency', '1'],
  ];
  for (const command of commands) {
    const { code, stderr } = await runHere([...command, url, '--tls', pin, '--token', token]);
    expect(code, `${command}: ${stderr}`).toBe(0);
  }
  const unpinned = await runHere(['sql', url, '-c', 'SELECT 1', '--timeout', '3000']);
  expect(unpinned.stderr).toContain('--tls sha256:');
  expect((await runHere(['tls', 'ca', url])).stderr).toContain('--tls sha256:');
});

test('the lines that dev prints work as pasted', LONG, async () => {
  ensureBuilt();
  const port = `${(await freePorts(1))[0]}`;
  const args = ['dev', '--tls', 'auto', '--nodes', '1', '--port', port, '--data-dir', scratch()];
  const output = await running(args, /Ctrl-C/);
  expect(output).toMatch(/console +https:/);
  const curl = await run(['sh', '-c', /curl .*/.exec(output)![0]], { no_proxy: '*' });
  expect(curl.out).toContain('"version"');
  const sql = /npx quorlite (.*)/.exec(output)![1]!.split(' ');
  expect((await quorlite(...sql, '-c', 'SELECT 6 * 7')).out).toContain('42');
});
