/** `quorlite serve`: runs one node, reports when it is ready, and shuts it down on a signal. */

import { setTimeout } from 'node:timers';
import { databaseOfUrls } from '../../client/database-url.ts';
import { formatHostPort } from '../../config/address.ts';
import type { NodeConfig } from '../../config/node-config.ts';
import { checkProtections, isProtected } from '../../config/protections.ts';
import type { Logger } from '../../platform/logger.ts';
import { ProcessLog } from '../../runtime/servers/process-log.ts';
import type { RunningNode } from '../../runtime/servers/running-node.ts';
import { loadStartNode } from '../../runtime/servers/select-runtime.ts';
import { SIGN_IN } from '../../runtime/sign-in.ts';
import { QuorliteError } from '../../util/error.ts';
import { MAIN } from '../../wire/databases.ts';
import { type Definition, ExitCode, type Invocation } from './command.ts';
import { runBelowInit } from './init-process.ts';
import { type LoadedConfig, loadConfig, NODE_FLAGS } from './node-flags.ts';
import type { Output } from './output.ts';
import { queuedStderr } from './queued-stderr.ts';
import { StopRequest } from './stop-request.ts';
import { flushTracing, loadTracing, type TracingModule } from './tracing-module.ts';
import { exitWhenPossible, Watchdog } from './watchdog.ts';

export const serveCommand: Definition = {
  flags: {
    ...NODE_FLAGS,
    'exit-with-parent': { type: 'boolean', hidden: true, help: 'Stop when standard input closes' },
    'insecure-dev-sign-in': {
      type: 'boolean',
      hidden: true,
      help: 'Set by quorlite dev --test-users',
    },
  },
  details: `Prints "ready URL node=N role=ROLE term=T" when the node can serve requests. Logs go to stderr.

The first SIGINT or SIGTERM starts a graceful shutdown: the node transfers leadership, drains requests and flushes its
log. A second signal stops it immediately. SIGHUP reloads the configuration. A shutdown that takes 10 s longer than
limits.shutdownMs ends with SIGKILL.`,
  examples: [
    'quorlite serve',
    'quorlite serve --id 1 --nodes 1=http://127.0.0.1:4001,2=http://127.0.0.1:4002,3=http://127.0.0.1:4003',
    'quorlite serve --config quorlite.toml --log json,debug',
  ],
  run: (invocation) => serve(invocation).catch(rethrowWithoutOutcome),
};

/** Interval for logging why the node is not ready. */
const WAITING_NOTICE_MS = 5000;

const READY_POLL_MS = 50;

/** Shutdown time allowed beyond draining, for leadership transfer and flushing. */
const FLUSH_MS = 10_000;

/** Time allowed for flushing the logger after the node stops, and again for the process to exit. */
const LINGER_MS = 1000;

/** Time allowed for running file calls before an exit without a shutdown. */
const EXIT_MS = 3000;

async function serve(invocation: Invocation): Promise<number> {
  const { flags, env } = invocation;
  const loaded = loadConfig(flags, env);
  checkProtections(loaded.resolved);
  requireObservedDatabase(loaded, env['QUORLITE_DATABASE']);
  const stopMs = stopMsOf(loaded);
  const childCode = await runBelowInit(stopMs + LINGER_MS);
  if (childCode !== null) return childCode;
  const logger = new ProcessLog(loaded.resolved, { node: loaded.resolved.id }, queuedStderr());
  // Unlike other commands, a server must survive a closed stdout.
  process.stdout.removeAllListeners('error').on('error', () => {});
  const watchdog = new Watchdog(loaded.resolved.limits.diskStallMs, logger);
  announce(loaded, logger);
  if (env['QUORLITE_BACKUP'] && loaded.resolved.backup === null)
    logger.warn('a node in memory ignores QUORLITE_BACKUP', {
      hint: 'pass --backup to back it up',
    });
  try {
    return await runUntilStopped(invocation, loaded, logger, watchdog);
  } finally {
    // After a failed start there is no deadline yet.
    watchdog.killAfter(stopMs);
    // Neither a stuck log reader nor a trace exporter may keep the process alive.
    await logger.flush(LINGER_MS);
    setTimeout(() => void exitWhenPossible(), LINGER_MS).unref();
  }
}

function stopMsOf({ resolved }: LoadedConfig): number {
  return resolved.limits.shutdownMs + FLUSH_MS;
}

/** An observer's configuration selects its database, so a variable that names another must not be ignored. */
function requireObservedDatabase({ config }: LoadedConfig, name: string | undefined): void {
  if (!name || !config.observe || name === (databaseOfUrls(config.observe) ?? MAIN)) return;
  throw new QuorliteError(
    'CONFIG_INVALID',
    'QUORLITE_DATABASE differs from the database of observe',
    {
      hint: `end the URLs of observe in /databases/${name}, or unset the variable`,
    },
  );
}

async function runUntilStopped(
  invocation: Invocation,
  loaded: LoadedConfig,
  logger: Logger,
  watchdog: Watchdog,
): Promise<number> {
  const { flags, output } = invocation;
  const stop = new StopRequest();
  if (flags.on('exit-with-parent')) stop.onInputEnd();
  function exitNow(code: number): Promise<never> {
    watchdog.killAfter(EXIT_MS);
    return exitWhenPossible(code);
  }
  stop.onSignals(logger, exitNow);
  const module = loadTracing(loaded.config.tracing);
  const starting = start(invocation, loaded, logger, module);
  // The node logs the result of the reload.
  stop.onHangUp(() => void starting.then((node) => node.reload()).catch(() => {}));
  const node = await Promise.race([starting, stop.wanted.then(() => null)]);
  // Before the node has started, there is nothing to transfer or drain.
  if (node === null) return exitNow(ExitCode.ok);
  try {
    const end = Promise.race([stop.wanted.then(() => ExitCode.ok), waitForFailure(node, logger)]);
    await Promise.race([reportReady(node, output, logger, stop), end]);
    return await end;
  } finally {
    watchdog.killAfter(stopMsOf(loaded));
    await node.shutdown();
    await flushTracing(await module, logger);
    stop.close();
  }
}

/** Starts the node. A reload rereads the same configuration sources. */
async function start(
  { flags, env }: Invocation,
  first: LoadedConfig,
  log: Logger,
  module: Promise<TracingModule>,
): Promise<RunningNode> {
  const [startNode, { tracing }] = await Promise.all([loadStartNode(), module]);
  function configOf(loaded: LoadedConfig): NodeConfig {
    const isLoaded = loaded.config.tracing === first.config.tracing;
    return { ...loaded.config, ...serverListen(loaded), ...(isLoaded && { tracing }) };
  }
  const signIn = flags.on('insecure-dev-sign-in') && {
    [SIGN_IN]: (await import('./dev/test-users.ts')).testUsers(first.resolved),
  };
  const node = await startNode({ ...configOf(first), ...signIn, log });
  node.reloadFrom(() => configOf(loadConfig(flags, env)));
  return node;
}

/** An outcome describes a write, so it would mislead in the error that stops the process. */
function rethrowWithoutOutcome(error: unknown): never {
  if (!(error instanceof QuorliteError)) throw error;
  const { code, message, hint, cause } = error;
  throw new QuorliteError(code, message, { hint, cause });
}

/** Unlike an embedded node, a server listens even if no address is configured. */
function serverListen({ config, resolved }: LoadedConfig): { readonly listen?: string } {
  if (config.listen !== undefined || config.nodes !== undefined || !resolved.listen) return {};
  return { listen: formatHostPort(resolved.listen) };
}

/** Resolves when the node stops by itself, such as after a disk failure or a failed assertion. */
async function waitForFailure(node: RunningNode, logger: Logger): Promise<number> {
  const failure = await node.stopped;
  if (failure === null) return ExitCode.ok;
  logger.error('the node stopped', { reason: failure.message });
  return ExitCode.failed;
}

/** Prints the ready line that scripts wait for, unless the node stops first. */
async function reportReady(
  node: RunningNode,
  output: Output,
  logger: Logger,
  stop: StopRequest,
): Promise<void> {
  for (let waited = 0; ; waited += READY_POLL_MS) {
    const error = await new Promise<QuorliteError | null>((resolve) => {
      node.service.ready(READY_POLL_MS, resolve);
    });
    if (stop.requested || !node.service.live().ok) return;
    const { role, term, waiting } = node.service.status();
    if (error === null) {
      const ready = { url: node.url, node: node.id, role, term };
      if (output.json) output.line(JSON.stringify({ ready }));
      else output.line(`ready ${node.url} node=${node.id} role=${role} term=${term}`);
      return;
    }
    if (waited > 0 && waited % WAITING_NOTICE_MS === 0) {
      logger.warn('waiting', { reason: waiting === '' ? error.message : waiting });
    }
    // Only a timeout has waited.
    if (error.code !== 'NO_QUORUM') await new Promise((done) => setTimeout(done, READY_POLL_MS));
  }
}

function announce({ resolved }: LoadedConfig, logger: Logger): void {
  if (!isProtected(resolved) && resolved.listen !== null) {
    logger.info('accepting unauthenticated requests from this machine only', {
      reason: 'no secretApi is set',
    });
  }
}
