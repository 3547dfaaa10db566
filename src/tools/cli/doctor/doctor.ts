/** `quorlite doctor`: diagnoses a running cluster, or this machine and its configuration. */

import { checkProtections } from '../../../config/protections.ts';
import { resolveNodeConfig } from '../../../runtime/servers/config.ts';
import { oneLine } from '../../../util/control-characters.ts';
import { QuorliteError } from '../../../util/error.ts';
import { type Definition, ExitCode, type Invocation } from '../command.ts';
import { CONNECTION_FLAGS, targetOf } from '../connection.ts';
import { type LoadedConfig, loadConfig, NODE_FLAGS } from '../node-flags.ts';
import type { Tone } from '../output.ts';
import { createNodeRequest } from '../survey/node-request.ts';
import { survey } from '../survey/survey.ts';
import { pad } from '../table.ts';
import { UsageError } from '../usage.ts';
import { checkBackups } from './backups.ts';
import { checkCluster } from './cluster.ts';
import { checkDatabases } from './databases.ts';
import { checkDisk } from './disk.ts';
import { checkEncryption } from './encryption.ts';
import { checkEngineChanges } from './engine-changes.ts';
import { type CheckStatus, type Finding, finding } from './finding.ts';
import {
  checkClock,
  checkEngine,
  checkMemory,
  checkPeers,
  checkPorts,
  checkRuntime,
} from './machine.ts';
import { checkSharing } from './sharing.ts';

export const doctorCommand: Definition = {
  argumentSyntax: '[URL…]',
  flags: {
    cluster: { type: 'boolean', help: 'Check the cluster at QUORLITE_URL' },
    ...NODE_FLAGS,
    ...CONNECTION_FLAGS,
  },
  details: `With the URL of any node, checks all members of that cluster and reports each problem with a suggested fix.

Without a URL, takes the same flags as quorlite serve and checks whether that node can run on this machine: runtime,
disk, clock, configuration, encryption, ports, engine, peers and backups.

Makes no lasting changes. Exits with code 1 if a check fails.`,
  examples: [
    'quorlite doctor',
    'quorlite doctor http://10.0.0.1:4001',
    'quorlite doctor --config quorlite.toml --json',
  ],
  run: doctor,
};

const TONES: { readonly [S in CheckStatus]: Tone } = { ok: 'good', warn: 'warn', fail: 'bad' };

async function doctor(invocation: Invocation): Promise<number> {
  const { flags, positionals, output } = invocation;
  const isOfCluster = positionals.length > 0 || flags.on('cluster');
  const findings = await (isOfCluster ? examineCluster : examineMachine)(invocation);
  const ok = findings.every(({ status }) => status !== 'fail');
  output.result({ ok, checks: findings }, () => {
    const width = Math.max(...findings.map(({ name }) => name.length));
    for (const { name, status, detail, fix } of findings) {
      output.line(
        `${output.paint(TONES[status], pad(status, 4))}  ${pad(name, width)}  ${oneLine(detail)}`,
      );
      if (fix !== undefined) output.line(`      ${' '.repeat(width)}  → ${oneLine(fix)}`);
    }
  });
  return ok ? ExitCode.ok : ExitCode.failed;
}

async function examineCluster(invocation: Invocation): Promise<Finding[]> {
  const { flags, positionals } = invocation;
  const stray = Object.keys(NODE_FLAGS).find(
    (name) => !(name in CONNECTION_FLAGS) && flags.text(name) !== undefined,
  );
  if (stray)
    throw new UsageError(
      `--${stray} configures a local node and cannot be combined with a cluster URL or --cluster`,
    );
  const target = targetOf(invocation, positionals);
  try {
    const cluster = await survey(await createNodeRequest(target), target.urls);
    return [
      ...checkCluster(cluster),
      ...(await checkDatabases(cluster, target)),
      ...(await checkEngineChanges(cluster, target)),
      ...(await checkSharing(cluster, target)),
    ];
  } catch (error) {
    if (!(error instanceof QuorliteError)) throw error;
    return [finding('cluster', 'fail', error.message, connectionFix(error))];
  }
}

function connectionFix({ code, message, hint }: QuorliteError): string | undefined {
  if (code === 'NOT_READY')
    return 'start the other voters. To see which are unreachable, use secretApi: --token file:PATH';
  if (/certificate/.test(message))
    return 'specify the CA to trust: --tls sha256:… or --tls ca=FILE';
  if (code === 'NO_QUORUM')
    return 'start that node (quorlite serve) or check the network, or use the URL of another node';
  const isAccess = code === 'UNAUTHENTICATED' || code === 'FORBIDDEN' || code === 'RATE_LIMITED';
  return isAccess ? 'pass a token with read access: --token file:PATH' : hint;
}

async function examineMachine({ flags, env }: Invocation): Promise<Finding[]> {
  const findings: Finding[] = [checkRuntime(), checkMemory(), await checkClock()];
  const loaded = readConfig(() => loadConfig(flags, env), findings);
  const config = loaded?.resolved ?? resolveNodeConfig({}, { server: true });
  for (const engine of [config.engine, ...config.extraEngines])
    findings.push(await checkEngine(engine));
  findings.push(...checkDisk(config.dataDir, config.sync.mode));
  if (loaded !== null) findings.push(...checkEncryption(loaded));
  findings.push(...(await checkPorts(config)), ...(await checkPeers(config)));
  findings.push(...(await checkBackups(config)));
  return findings;
}

/** Reports an invalid configuration as a finding, and returns null for it. */
function readConfig(load: () => LoadedConfig, findings: Finding[]): LoadedConfig | null {
  try {
    const loaded = load();
    const config = loaded.resolved;
    checkProtections(config);
    const status = config.warnings.length > 0 ? 'warn' : 'ok';
    const detail = `node ${config.id} of ${config.nodes.length}`;
    findings.push(finding('configuration', status, [detail, ...config.warnings].join('; ')));
    return loaded;
  } catch (error) {
    if (!(error instanceof QuorliteError)) throw error;
    findings.push(finding('configuration', 'fail', error.message, error.hint));
    return null;
  }
}
