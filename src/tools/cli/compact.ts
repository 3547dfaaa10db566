/** `quorlite compact`: returns unused disk space to the operating system, on all members. */

import { formatBytes } from '../../config/units.ts';
import type { CompactionReport, SizeChange } from '../../node/space/contract.ts';
import { amendError, asQuorliteError } from '../../util/error.ts';
import { type Definition, ExitCode, type Invocation } from './command.ts';
import { DATABASE_FLAGS, databaseTargetOf, URL_DETAILS } from './connection.ts';
import { describeEncryption } from './encryption-report.ts';
import type { Output } from './output.ts';
import { createNodeRequest, type NodeRequest } from './survey/node-request.ts';
import { printTable, rightAligned } from './table.ts';

/** The longest wait of one request. It is also the delay of progress notes. */
const POLL_MS = 1000;

const STEPS = {
  vacuum: 'Running VACUUM; writes wait until it finishes',
  members: 'Rewriting checkpoints and compacting the log on all members',
  backup: 'Taking a full backup',
} as const;

export const compactCommand: Definition = {
  argumentSyntax: '[URL…]',
  flags: {
    ...DATABASE_FLAGS,
    'skip-vacuum': {
      type: 'boolean',
      help: 'Do not run VACUUM, so that writes continue; free pages are still removed from the disk',
    },
    'skip-backup': { type: 'boolean', help: 'Do not take a full backup afterwards' },
  },
  details: `Runs VACUUM, rewrites the checkpoints and compacts the log of every member, and takes a full backup if backups are configured. This erases deleted data from their files, and the command lists what may still hold some. It also finishes a change of the encryption key. Reads continue; writes wait during VACUUM. The compaction continues if this command is interrupted.
${URL_DETAILS}
Exits with code 1 if a step or a member failed, or if a virtual table keeps deleted data that only the application can erase.`,
  examples: ['quorlite compact', 'quorlite compact --skip-vacuum http://127.0.0.1:4001'],
  run: compact,
};

async function compact(invocation: Invocation): Promise<number> {
  const { positionals, flags, output } = invocation;
  const target = databaseTargetOf(invocation, positionals);
  const request = await createNodeRequest(target);
  const url = await readyNode(request, target.urls);
  const path = `/v1/compact?timeoutMs=${Math.min(POLL_MS, Math.ceil(target.timeoutMs / 2))}`;
  const steps = { vacuum: !flags.on('skip-vacuum'), backup: !flags.on('skip-backup') };
  let report: CompactionReport = JSON.parse(await request(url, path, 'POST', steps));
  for (let shown: string | null = null; report.step !== null;) {
    const isSkipped = report.step === 'vacuum' && !steps.vacuum;
    if (report.step !== shown && !isSkipped && !output.json) output.note(STEPS[report.step]);
    shown = report.step;
    report = JSON.parse(await request(url, path).catch(throwUnknown));
  }
  output.result(report, () => printReport(report, output));
  return report.state === 'done' ? ExitCode.ok : ExitCode.failed;
}

/** Prefers a node that is ready, because the coordinator has to apply the VACUUM itself. */
async function readyNode(request: NodeRequest, urls: readonly string[]): Promise<string> {
  for (const url of urls) {
    const isReady = await request(url, '/readyz').then(
      (body) => JSON.parse(body).ok === true,
      () => false,
    );
    if (isReady) return url;
  }
  return urls[0]!;
}

function throwUnknown(error: unknown): never {
  throw amendError(asQuorliteError(error), {
    outcome: 'unknown',
    hint: 'the compaction may still be running; it is safe to run this command again',
  });
}

function printReport(report: CompactionReport, output: Output): void {
  const { database, members, backup, retained, error } = report;
  function cells({ before, after }: SizeChange): string[] {
    return [before, after].map((bytes) => (bytes === null ? '-' : formatBytes(bytes)));
  }
  const rows = [
    ['database', ...cells(database)],
    ...members.map((member) => [`node ${member.id}`, ...cells(member)]),
  ];
  printTable(output, ['size of', ...rightAligned('before', 'after')], rows);
  if (backup !== null)
    output.line(`New full backup in ${backup.name}: ${formatBytes(backup.bytes)}`);
  for (const { id, encryption } of members)
    if (encryption) output.line(`node ${id} ${describeEncryption(encryption)}`);
  if (retained.length > 0) output.line('Deleted data may remain:');
  for (const { message } of retained) output.line(`- ${message}`);
  const problems = members.map(
    ({ id, error }) => error && `node ${id} was not compacted: ${error}`,
  );
  for (const problem of [error, ...problems]) {
    if (problem !== '') output.note(problem, 'bad');
  }
}
