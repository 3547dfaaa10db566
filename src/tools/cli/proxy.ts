/** `quorlite proxy`: runs a proxy that gives a cluster a single address. */

import { type HostPort, parseHostPort } from '../../config/address.ts';
import { environmentName, KEY_SYNTAX } from '../../config/key-syntax.ts';
import type { ConfigKey } from '../../config/keys.ts';
import { flagLayer } from '../../config/layers.ts';
import { resolveLimits } from '../../config/limits.ts';
import type { NodeConfig } from '../../config/node-config.ts';
import { refuseBackupAndAudit, SECURITY_KEYS } from '../../config/protections.ts';
import { resolveTls } from '../../config/tls.ts';
import type { ResolvedTls } from '../../config/tls-config.ts';
import { readSecret } from '../../runtime/servers/config.ts';
import { ProcessLog } from '../../runtime/servers/process-log.ts';
import { loadStartNode } from '../../runtime/servers/select-runtime.ts';
import { MAIN } from '../../wire/databases.ts';
import type { StartObserver } from '../proxy/local-replica/replica.ts';
import { startProxy } from '../proxy/proxy.ts';
import { type Definition, ExitCode, type Invocation } from './command.ts';
import { CONNECTION_FLAGS, type Target, targetOf, URL_DETAILS, withClient } from './connection.ts';
import { ENCRYPTION_FLAGS, encryptionOptions, hasEncryptionFlag } from './encryption-flags.ts';
import { NODE_FLAGS } from './node-flags.ts';
import { queuedStderr } from './queued-stderr.ts';
import { StopRequest } from './stop-request.ts';
import { selectedDatabase } from './survey/node-request.ts';
import { refuseFlags, UsageError } from './usage.ts';

const DEFAULT_LISTEN = '127.0.0.1:4000';

export const proxyCommand: Definition = {
  argumentSyntax: '[URL…]',
  flags: {
    listen: {
      type: 'text',
      placeholder: 'HOST:PORT',
      help: 'Address to listen on',
      defaultText: DEFAULT_LISTEN,
    },
    'listen-tls': {
      type: 'text',
      placeholder: 'cert=FILE,key=FILE,…',
      help: "TLS for the proxy's own port, in the format of quorlite serve --tls",
    },
    metrics: {
      type: 'text',
      placeholder: 'HOST:PORT',
      help: "Address for the proxy's own /metrics, served without authentication or TLS",
    },
    ...CONNECTION_FLAGS,
    timeout: {
      ...CONNECTION_FLAGS['timeout']!,
      help: 'How long a request waits for an available node',
      defaultText: '10000',
    },
    copy: {
      type: 'text',
      placeholder: 'DIR|memory',
      help: 'Keep a local read replica that serves non-linearizable reads',
    },
    ...ENCRYPTION_FLAGS,
    engine: {
      ...NODE_FLAGS['engine']!,
      help: "SQL engine of the read replica; must match the cluster's",
    },
    'extra-engines': NODE_FLAGS['extra-engines']!,
    limits: {
      ...NODE_FLAGS['limits']!,
      help: 'Proxy limits (maxConnections, maxBodyBytes, headersMs, shutdownMs); others apply to the read replica',
    },
    log: NODE_FLAGS['log']!,
    'exit-with-parent': { type: 'boolean', hidden: true, help: 'Stop when standard input closes' },
  },
  details: `${URL_DETAILS}

Clients authenticate with their own tokens. The proxy's token is optional: it is used to discover new members and to
feed the read replica. Prints "ready URL" when a node can serve requests. Logs go to stderr.`,
  examples: [
    'quorlite proxy http://127.0.0.1:4001 http://127.0.0.1:4002 http://127.0.0.1:4003',
    'quorlite proxy http://127.0.0.1:4001 --listen 127.0.0.1:8080 --copy ./data/proxy',
  ],
  run,
};

async function run(invocation: Invocation): Promise<number> {
  const { flags, output, positionals } = invocation;
  const target = targetOf(invocation, positionals);
  if ((await selectedDatabase(target)) !== MAIN) {
    throw new UsageError(
      'a proxy serves all databases of a cluster',
      `remove /databases/${target.database} here, and add it to the proxy's URL in the clients`,
    );
  }
  const listen = addressOf('listen', flags.text('listen') ?? DEFAULT_LISTEN);
  const metricsAt = flags.text('metrics');
  const metrics = metricsAt === undefined ? undefined : addressOf('metrics', metricsAt);
  const config = flagLayer({
    engine: flags.text('engine'),
    extraEngines: flags.text('extra-engines'),
    limits: flags.text('limits'),
    log: flags.text('log'),
  }).values as NodeConfig;
  const location = flags.text('copy');
  if (location === undefined && hasEncryptionFlag(invocation))
    throw new UsageError(
      'encryption keys apply only with --copy: otherwise a proxy stores nothing',
    );
  if (location === undefined) refuseFlags(flags, ['engine', 'extra-engines'], 'without --copy');
  const keys = location === undefined ? {} : encryptionOptions(invocation);
  const logger = new ProcessLog(
    { log: config.log ?? 'info', logFormat: config.logFormat ?? null },
    {},
    queuedStderr(),
  );
  for (const warning of proxyWarnings(invocation.env, target.tls, flags.text('listen-tls')))
    logger.warn(warning);
  const stop = new StopRequest();
  if (flags.on('exit-with-parent')) stop.onInputEnd();
  stop.onSignals(logger);
  stop.onHangUp(() =>
    logger.info('nothing to reload: changed certificates are loaded automatically'),
  );
  const proxy = await startProxy({
    urls: target.urls,
    listen,
    metrics,
    listenTls: listenTlsOf(flags.text('listen-tls')),
    tls: target.tls && resolveTls(target.tls),
    logger,
    limits: resolveLimits({ requestTimeoutMs: target.timeoutMs, ...config.limits }),
    askStatus:
      target.token === undefined
        ? undefined
        : (url) =>
            withClient({ ...target, urls: [url] }, (db) => db.cluster.status({ timeoutMs: 1000 })),
    startCopy:
      location === undefined
        ? undefined
        : copyAt(location, target, { ...config, ...keys, log: logger }),
  });
  const { url } = proxy;
  logger.info('listening', { url });
  void proxy.ready.then(() => {
    output.line(output.json ? JSON.stringify({ ready: { url } }) : `ready ${url}`);
  });
  await stop.wanted;
  await proxy.close();
  stop.close();
  return ExitCode.ok;
}

/** Warns of the security settings of a node that do not protect a proxy. */
/** Throws `CONFIG_INVALID` for a setting that must not be ignored. */
export function proxyWarnings(
  env: Invocation['env'],
  tls?: Target['tls'],
  listenTls?: string,
): string[] {
  refuseBackupAndAudit('quorlite proxy', {
    backup: env['QUORLITE_BACKUP'],
    audit: env['QUORLITE_AUDIT'],
  });
  const used: ConfigKey[] = ['encryptionKey', 'previousEncryptionKeys', 'secretApi', 'tls'];
  if (tls?.auto) used.push('secretRaft', 'secretRaftAlternate');
  const unused = SECURITY_KEYS.filter((key) => !used.includes(key)).map(environmentName);
  const names = [...unused, 'QUORLITE_CONFIG'].filter((name) => env[name]);
  const warnings: string[] = [];
  if (names.length > 0)
    warnings.push(`quorlite proxy does not read ${names.join(', ')}: configure the nodes instead`);
  if (tls && listenTls === undefined)
    warnings.push(
      'tls encrypts only the connections to the nodes: set --listen-tls for the port of the proxy',
    );
  return warnings;
}

function addressOf(flag: string, text: string): HostPort {
  const address = parseHostPort(text);
  if (address === null) throw new UsageError(`--${flag} must be HOST:PORT, such as 0.0.0.0:4000`);
  return address;
}

function copyAt(location: string, { urls, token, tls }: Target, config: NodeConfig): StartObserver {
  const storage: NodeConfig = location === 'memory' ? { storage: location } : { dataDir: location };
  return async (options) => {
    const startNode = await loadStartNode();
    return startNode({ ...config, ...storage, ...options, observe: urls, token, tls });
  };
}

function listenTlsOf(text: string | undefined): ResolvedTls | undefined {
  if (text === undefined) return undefined;
  return resolveTls(KEY_SYNTAX.tls.read(text), {
    readSecret,
    origins: { tls: 'flag --listen-tls' },
  });
}
