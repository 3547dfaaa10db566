/** `quorlite backup verify`, and how a state that was made from a backup is printed. */
import { verifyBackup } from '../../backup/restore/verify.ts';
import { formatBytes } from '../../config/units.ts';
import type { Verification } from '../../node/restore-contract.ts';
import type { Command, Invocation } from '../command.ts';
import type { Output } from '../output.ts';
import { askCluster, inScratch, openSource, pointOf, SOURCE_FLAGS } from './source.ts';

/** `quorlite backup verify`. */
export const verifyCommand: Command = {
  name: 'verify',
  summary: 'replay a backup, and compare it with the hash that was recorded',
  words: '[URL…]',
  maxWords: 100,
  flags: SOURCE_FLAGS,
  details: `With --from or --config it runs here, in a temporary folder, and needs no cluster. Otherwise a node at URL does it.
A proof of the newest backup is noted in the store: quorlite_backup_verified_age_ms tells its age. Exit code 1 when it fails.`,
  examples: ['quorlite backup verify', 'quorlite backup verify --from ./backups --key backup.key'],
  run: verify,
};

async function verify(invocation: Invocation): Promise<undefined> {
  const { words, flags, output } = invocation;
  const point = pointOf(flags);
  const isHere =
    words.length === 0 && ['from', 'config', 'backup'].some((name) => flags.text(name));
  const report = isHere
    ? await inScratch(await openSource(invocation), (place) => verifyBackup(place, point))
    : await askCluster(invocation, (backups, request) => backups.verify(request));
  output.result(report, () => printVerification(report, output));
}

/** Which state it is, and that its hash is right. */
export function printVerification(report: Verification, output: Output): void {
  const { cluster, index, at, hash, verifiedIndex, bytes, entries, warnings } = report;
  const verdict =
    verifiedIndex === index
      ? output.paint('good', 'equal to the recorded one')
      : output.paint(
          'warn',
          `none was recorded here; equal to the recorded one at index ${verifiedIndex}`,
        );
  output.line(`backup    cluster ${cluster}, index ${index}, last write ${at}`);
  output.line(`database  ${formatBytes(bytes)}, ${entries} entries replayed`);
  output.line(`hash      ${hash}: ${verdict}`);
  for (const warning of warnings) output.note(output.paintNote('warn', `warning: ${warning}`));
}
