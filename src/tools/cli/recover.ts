/** `quorlite cluster recover`: forces a new cluster from one surviving data directory. */

import type { ResolvedConfig } from '../../config/resolved-config.ts';
import type {
  ClusterRecovery,
  ClusterRecoveryReport,
} from '../../node/recovery/force-new-cluster.ts';
import type { LostEntries } from '../../node/recovery/salvage.ts';
import {
  compareWithBackup,
  openFolderForRecovery,
} from '../../runtime/servers/open-for-recovery.ts';
import type { Definition, Invocation } from './command.ts';
import { loadConfig, NODE_FLAGS } from './node-flags.ts';
import type { Output } from './output.ts';
import { pad } from './table.ts';
import { UsageError } from './usage.ts';

export const recoverCommand: Definition = {
  flags: {
    yes: {
      type: 'boolean',
      help: 'Rewrite the data directory as a new cluster. Without --yes, nothing is changed',
    },
    before: {
      type: 'integer',
      placeholder: 'INDEX',
      help: 'Discard the log entry at INDEX and all later entries; keep only earlier ones',
    },
    ...NODE_FLAGS,
  },
  details: `Use this only when a majority of the voters is permanently lost, or when the data directory of a single-node
cluster is corrupt. Stop all nodes first. The command takes the same flags as quorlite serve and makes the node the
only voter of a NEW cluster, with the data in its data directory.

First run it without --yes on every surviving data directory to see the last term and index of each log. Choose the
directory with the highest term and, among those, the highest index. Copy it, run the command on it with --yes, and start
that node. Delete the data directories of all other nodes before you restart them: they join the new cluster as new
members. Start them with --expect-existing.

Acknowledged writes that never reached this node are lost. Unacknowledged writes, whose outcome clients saw as unknown,
may appear. The new cluster rejects members of the old one. Clients of the old cluster fail with CLUSTER_MISMATCH.
Log indexes, event ids, fencing tokens and cache versions continue far above the lost ones.

From a corrupt data directory, the command recovers the latest intact checkpoint and the intact log entries after it,
and reports which log indexes are lost. The corrupt files are kept in a subdirectory of the data directory.

Use --before INDEX if the log contains an entry that no node can apply. That entry and all later ones are discarded.
Without --before, the command refuses a data directory whose log ends before the configured backup does.`,
  examples: [
    'quorlite cluster recover --id 2 --nodes 1=http://10.0.0.1:4001,2=http://10.0.0.2:4001,3=http://10.0.0.3:4001',
    'quorlite cluster recover --config quorlite.toml --yes',
  ],
  run: recover,
};

async function recover({ flags, env, output }: Invocation): Promise<void> {
  const { resolved } = loadConfig(flags, env);
  const before = flags.integer('before') ?? null;
  const survivor = await openFolderForRecovery(resolved, before);
  try {
    if (!output.json) printReport(survivor.report, resolved.dataDir, output);
    const checksBackup = resolved.backup !== null && before === null;
    const warnings = checksBackup ? await compareWithBackup(resolved.backup, survivor.report) : [];
    if (!output.json) for (const warning of warnings) output.note(`warning: ${warning}`, 'warn');
    const report = { ...survivor.report, warnings: [...survivor.report.warnings, ...warnings] };
    if (flags.on('yes')) await restart({ ...survivor, report }, resolved, output);
    else reportUnchanged(report, output);
  } finally {
    await survivor.close();
  }
}

function printReport(report: ClusterRecoveryReport, dataDir: string, output: Output): void {
  const { node, clusterId, checkpointIndex, lastIndex, lastTerm, keptIndex, lostBoot } = report;
  const { damage, lost } = report;
  const facts: readonly (readonly [string, string])[] = [
    ['directory', dataDir],
    ['cluster', `${clusterId || '(unknown)'}, node ${node}`],
    ['checkpoint', `index ${checkpointIndex}`],
    ['log', `to index ${lastIndex}, term ${lastTerm}`],
    ['keeps', keptIndex === lastIndex ? 'all entries' : `up to index ${keptIndex}`],
  ];
  for (const [name, fact] of facts) output.line(`${pad(name, 10)}  ${fact}`);
  if (damage !== null) output.line(`${pad('damaged', 10)}  ${output.paint('bad', damage)}`);
  if (lost !== null) output.line(`${pad('lost', 10)}  ${output.paint('bad', lostRange(lost))}`);
  for (const warning of report.warnings) output.note(`warning: ${warning}`, 'warn');
  if (!lostBoot) return;
  const warning = 'the end of this log may be missing: it was not synced when the system went down';
  output.note(`warning: ${warning}`, 'warn');
}

function lostRange({ from, to }: LostEntries): string {
  if (to === null) return `index ${from} and any later entries`;
  return from === to ? `index ${from}` : `index ${from} to ${to}`;
}

function reportUnchanged(report: ClusterRecoveryReport, output: Output): void {
  output.result({ ...report, recovered: false }, () => {});
  throw new UsageError(
    'nothing was changed: this starts a NEW cluster, and writes that are not in this data directory are permanently lost',
    'stop all nodes, compare the logs of all surviving data directories, make a copy of this one, then add --yes',
  );
}

async function restart(
  survivor: ClusterRecovery,
  { dataDir, nodes }: ResolvedConfig,
  output: Output,
): Promise<void> {
  const { clusterId: newClusterId, kept } = await survivor.restart();
  output.result({ ...survivor.report, recovered: true, newClusterId, kept }, () => {
    output.line(`${pad('recovered', 10)}  ${output.paint('good', `as cluster ${newClusterId}`)}`);
    if (kept !== null) output.line(`${pad('kept', 10)}  the damaged files are in ${kept}`);
    output.line();
    output.line(
      `Start node ${survivor.report.node} on ${dataDir} as before. It is the only voter now.`,
    );
    if (nodes.length <= 1) return;
    output.line(
      'Delete the data directories of all other nodes before you start them: they join as new members. Start them with --expect-existing.',
    );
  });
}
