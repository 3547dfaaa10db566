/** Runs the node in a dedicated worker, and forwards calls and events. */
import { configError } from '../../../config/config-error.ts';
import type { EngineSource } from '../../../config/node-config.ts';
import { asQuorliteError, QuorliteError } from '../../../util/error.ts';
import type { TokenFunction } from '../../../wire/access/token-format.ts';
import type { BrowserNodeConfig, NodeInfo } from '../config.ts';
import { LinksForWorker, type LinksRequest } from '../links/link-bridge.ts';
import { connectedPort, type LinkPort } from '../links/message-link.ts';
import { WorkerPorts } from '../links/worker-ports.ts';
import { isSuspended } from '../page-lifecycle.ts';
import type { Standby } from './standby.ts';
import type { ContenderEvents } from './takeover.ts';
import {
  type DatabaseHash,
  type ErrorData,
  errorFrom,
  type FromWorker,
  notInThisTab,
  type ToWorker,
} from './worker-messages.ts';

export interface HostEvents extends ContenderEvents {
  /** The first event. The configuration is valid. */
  resolved(about: NodeInfo): void;
}

/** Runs a node, inline or in a worker. */
export interface NodeHost {
  /** Returns a port on which the node serves a client. */
  connect(): LinkPort;
  databaseHash(): Promise<DatabaseHash>;
  /** Stops the node, then emits `stopped`. */
  shutdown(): void;
  /** Releases the host synchronously. A node that is still running ends as if its tab had closed. */
  close(): void;
}

/** Whether this code runs in a web page rather than a worker. */
export function isPage(): boolean {
  return 'document' in globalThis;
}

/**
 * The worker validates the configuration. Throws `CONFIG_INVALID` if it cannot be sent to the
 * worker.
 */
export function hostInWorker(
  config: BrowserNodeConfig,
  events: HostEvents,
  standby?: Standby,
): NodeHost {
  const plain = sendable(config);
  const asksForToken = typeof config.token === 'function';
  const start: ToWorker = {
    type: 'start',
    config: asksForToken ? { ...plain, token: undefined } : plain,
    links: config.links?.suffix ?? null,
    asksForToken,
    files: standby?.files,
  };
  const hashes = new Map<number, (answer: DatabaseHash | ErrorData) => void>();
  let calls = 0;
  const worker = standby?.take() ?? startWorker(config.worker);
  const post = (message: ToWorker, transfer: Transferable[] = []): void =>
    worker.postMessage(message, transfer);
  const links = config.links && new LinksForWorker(config.links, post);
  let ports: WorkerPorts | null = null;
  function connect(): LinkPort {
    if (ports === null) return connectedPort((port) => post({ type: 'serve', port }, [port]));
    const port = ++calls;
    post({ type: 'serve', port });
    return ports.open(port);
  }
  function ask(asked: LinksRequest): void {
    try {
      links?.take(asked);
    } catch (error) {
      events.stopped(asQuorliteError(error), null);
    }
  }
  async function sendToken(call: number, refused: boolean): Promise<void> {
    try {
      const token = await (config.token as TokenFunction)({ refused });
      post({ type: 'token', call, token: typeof token === 'string' ? token : '' });
    } catch (error) {
      const failure = error instanceof Error ? error.message : 'it threw an exception';
      post({ type: 'token', call, token: '', failure });
    }
  }
  function startStandby(): Worker {
    const next = startWorker(config.worker);
    next.postMessage({ ...start, isStandby: true });
    return next;
  }
  /** The standby worker starts after both `loaded` and the first of `waiting` and `running`. */
  const milestones = new Set<'loaded' | 'started'>();
  function reach(milestone: 'loaded' | 'started'): void {
    if (milestones.add(milestone).size === 2) standby?.prepare(startStandby);
  }
  worker.onmessage = ({ data }: MessageEvent<FromWorker>) => {
    switch (data.type) {
      case 'port':
        ports?.receive(data);
        return;
      case 'hash':
        hashes.get(data.call)?.(data.answer);
        return;
      case 'token':
        void sendToken(data.call, data.refused);
        return;
      case 'stopped':
        events.stopped(data.error && errorFrom(data.error), data.again);
        return;
      case 'resolved':
        if (data.hasWorkerPorts) ports = new WorkerPorts((message) => worker.postMessage(message));
        events.resolved(data.about);
        return;
      case 'file':
        standby?.files.set(data.url, data.bytes);
        return;
      case 'loaded':
        reach('loaded');
        return;
      case 'waiting':
      case 'running':
        reach('started');
        events[data.type]();
        return;
      default:
        ask(data);
    }
  };
  worker.onerror = (event: { readonly message?: unknown }) => {
    const missing = event.message === undefined;
    const error = missing
      ? notLoaded(config.worker)
      : new QuorliteError('STORAGE_FAILED', `the node's worker failed: ${event.message}`);
    events.stopped(error, missing ? 'later' : null);
  };
  try {
    post(start);
  } catch (cause) {
    worker.terminate();
    const problem = 'the configuration contains a value that cannot be sent to a worker';
    throw new QuorliteError('CONFIG_INVALID', problem, { cause });
  }
  return {
    connect,
    databaseHash: () =>
      new Promise((resolve, reject) => {
        const call = ++calls;
        hashes.set(call, (answer) => {
          hashes.delete(call);
          if ('code' in answer) reject(errorFrom(answer));
          else resolve(answer);
        });
        post({ type: 'hash', call });
      }),
    shutdown: () => post({ type: 'shutdown' }),
    close: () => {
      if (isSuspended()) standby?.pause();
      else standby?.clear();
      links?.close();
      worker.terminate();
      // Clients dial again, so the caller must finish dropping this host first.
      setTimeout(() => ports?.lost('the worker has stopped'), 0);
      for (const answer of hashes.values()) answer(notInThisTab());
    },
  };
}

/** Bundlers detect a worker script only in this exact form. */
function startWorker(script: string | URL | undefined): Worker {
  return script === undefined
    ? new Worker(new URL('./worker.js', import.meta.url), { type: 'module', name: 'quorlite' })
    : new Worker(script, { type: 'module', name: 'quorlite' });
}

function notLoaded(script: string | URL | undefined): QuorliteError {
  // Avoids the form in `startWorker`, which would make bundlers emit the worker twice.
  const here = import.meta.url;
  const url = new URL(script ?? 'worker.js', script === undefined ? here : location.href);
  return new QuorliteError('STORAGE_FAILED', `the node's worker cannot be loaded from ${url}`, {
    hint:
      'a bundler may have renamed that file; if yours does not emit it (esbuild does not), copy node_modules/quorlite/dist/browser to /quorlite, ' +
      "and start the node with worker: '/quorlite/worker.js'",
  });
}

/** Converts the configuration to cloneable data. */
function sendable(config: BrowserNodeConfig): BrowserNodeConfig {
  for (const key of ['engine', 'extraEngines', 'log', 'functions'] as const) {
    if (![config[key]].flat().some((value) => typeof value === 'object')) continue;
    throw configError(key, 'is an object, which cannot be sent to a worker', {
      hint: 'start the node in your own worker, or in this page with inWorker: false',
    });
  }
  const { wasm, worker: _, inWorker: __, links: ___, ...given } = config;
  const rest = {
    ...given,
    ...(given.engine && { engine: absolute(given.engine) }),
    ...(Array.isArray(given.extraEngines) && { extraEngines: given.extraEngines.map(absolute) }),
  };
  if (wasm === undefined) return rest;
  if (typeof wasm === 'string') {
    return { ...rest, wasm: new URL(wasm, globalThis.location?.href).href };
  }
  return {
    ...rest,
    wasm: {
      hot: String(wasm.hot),
      cold: wasm.cold?.toString(),
      trampolines: String(wasm.trampolines),
    },
  };
}

/** The worker would resolve a relative URL against its own script. */
function absolute(engine: EngineSource): EngineSource {
  const isUrl = typeof engine === 'string' && engine.endsWith('.wasm');
  return isUrl ? (new URL(engine, globalThis.location?.href).href as EngineSource) : engine;
}
