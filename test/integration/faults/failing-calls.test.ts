/**
 * An embedded node never throws into the application's event loop. After a failed file, socket or thread call, it either
 * recovers or stops with a coded error, and loses no acknowledged write.
 */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { beforeAll, expect, onTestFinished, test } from 'vitest';
import { ensureBuilt } from '../../support/build.ts';
import { ciOrCampaign } from '../../support/campaign.ts';
import { runHere } from '../../support/cli.ts';
import { scratchDirectory } from '../../support/driver-process.ts';
import { freePorts } from '../../support/process-cluster.ts';

const PROGRAM = join(import.meta.dirname, 'failing-calls-program.mjs');

interface Report {
  /** Uncaught exceptions, unhandled rejections, raw errors, hangs and lost writes. */
  readonly problems: string[];
  /** Call sites, each starting with the name of its call. */
  readonly recorded: string[];
  readonly injected: string[];
  readonly stops: { readonly name: string; readonly code: string; readonly message: string }[];
}

beforeAll(ensureBuilt);

async function run(scenario: string, options: object = {}): Promise<Report> {
  const directory = scratchDirectory();
  const keygen = await runHere(['backup', 'keygen', join(directory, 'backup.key')]);
  const ports = await freePorts(2);
  const input = { scenario, directory, ports, publicKey: keygen.stdout.trim(), ...options };
  const running = promisify(execFile)(process.execPath, [PROGRAM, JSON.stringify(input)], {
    maxBuffer: Infinity,
  });
  onTestFinished(() => void running.child.kill('SIGKILL'));
  const report: Report = JSON.parse((await running).stdout);
  expect(report.problems).toEqual([]);
  return report;
}

/** `depth` is the number of stack frames that distinguish call sites. */
const SITES = ciOrCampaign(
  { depth: 1, omitted: ['idle', 'restartVoter', 'newObserver', 'newSegment'] },
  { depth: 9, omitted: [] },
);

test.each(ciOrCampaign(['its usual error'], ['its usual error', 'EMFILE', 'ENOSPC']))(
  'each call site fails once with %s',
  { timeout: ciOrCampaign(240_000, 1_800_000) },
  async (error) => {
    const code = error.startsWith('E') ? error : undefined;
    const { recorded, injected, stops } = await run('sites', { ...SITES, code });
    const calls = injected.map((site) => site.split(' ')[0]);
    const ofData = ['openSync', 'writeSync', 'renameSync', 'closeSync'];
    const ofBackups = ['mkdir', 'open', 'handle.writeFile'];
    expect(calls).toEqual(expect.arrayContaining([...ofData, ...ofBackups, 'send', 'connect']));
    // The others were reached only once, after the fault of their step.
    expect(injected.length).toBeGreaterThan(recorded.length / 2);
    expect(stops.filter((stop) => stop.code !== 'STORAGE_FAILED')).toEqual([]);
  },
);

test('the log outlasts a shortage of descriptors', { timeout: 240_000 }, async () => {
  const { injected, stops } = await run('shortage');
  expect(injected).toEqual(
    expect.arrayContaining(['checkpoints: openSync', 'newSegment: openSync']),
  );
  // A node cannot continue if it fails to reopen the checkpoint that it has just written.
  expect(stops.filter(({ message }) => !message.includes('checkpoint-'))).toEqual([]);
});

test('a node stops if its data directory is deleted, emptied or replaced', async () => {
  const { stops } = await run('deleted');
  expect(stops.map(({ name }) => name).sort()).toEqual(['learner', 'observer', 'voter']);
  for (const { code, message } of stops) {
    expect(code).toBe('STORAGE_FAILED');
    // A running checkpoint can miss its file before the periodic check notices the directory.
    expect(message).toMatch(/was deleted, moved or replaced|checkpoint\S* does not exist/);
  }
});
