/** The options of `connect`, their validation, and the assembly of a remote client. */

import type { Tracing } from '../../tracing/contract.ts';
import { didYouMean } from '../../util/did-you-mean.ts';
import { badRequest, type QuorliteError } from '../../util/error.ts';
import { shownArgument } from '../../util/redact-url.ts';
import type { TokenFunction } from '../../wire/access/token-format.ts';
import { isMigrationRef } from '../../wire/required-migration.ts';
import { createClient } from '../client.ts';
import type { Client, DecodeOptions, IntegerMode } from '../contract.ts';
import { databaseOfUrls, urlList } from '../database-url.ts';
import type { Driver } from '../driver.ts';
import { checkIntegers } from '../rows.ts';
import { requireApis } from '../web-apis.ts';
import { withDecoding } from '../with-decoding.ts';
import { yieldingDriver } from '../yielding-driver.ts';
import type { Dispatching } from './dispatcher.ts';
import { createRemoteDriver } from './driver.ts';
import { DEFAULT_REMOTE_LIMITS, type RemoteLimits } from './limits.ts';
import { requiringMigration } from './required-migration.ts';
import type { ClientRuntime } from './runtime.ts';
import { webClock } from './web-clock.ts';
import type { WebSocketConstructor } from './websocket.ts';

/** TLS options of a client. `ca`, `cert` and `key` are paths of PEM files, or PEM strings. */
export interface ClientTls {
  /**
   * The fingerprint of the cluster's own certificate authority, as printed by
   * `quorlite config init`. Pass several during a rotation.
   */
  readonly fingerprint?: string | readonly string[] | undefined;
  /** Certificate authorities to trust instead of the runtime's defaults. */
  readonly ca?: string | undefined;
  /** The client certificate, for nodes that require mutual TLS. */
  readonly cert?: string | undefined;
  /** The private key of `cert`. */
  readonly key?: string | undefined;
}

/** Options of `connect`. */
export interface ConnectOptions extends DecodeOptions {
  /**
   * The API secret or a token. During the WebSocket handshake, the client rejects a node that
   * cannot prove that it knows this credential.
   *
   * Pass a function to renew short-lived tokens. All of its JWTs must have the same subject.
   */
  readonly token?: string | TokenFunction | undefined;
  /**
   * TLS options for Node.js, Deno and Bun. When set, nothing is sent unencrypted. Browsers and
   * Workers cannot configure trust, and reject this option.
   */
  readonly tls?: ClientTls | undefined;
  /** How integers are returned. Default: `'auto'`. */
  readonly integers?: IntegerMode | undefined;
  /** The default timeout of calls in milliseconds. Default: 10,000, not counting the time that a long write takes. */
  readonly timeoutMs?: number | undefined;
  /**
   * A WebSocket constructor to use instead of the runtime's, or `false` to use only HTTP requests.
   * The client also falls back to HTTP when an upgrade is refused. HTTP requests carry the token,
   * so with a token the automatic fallback requires https or a loopback address.
   */
  readonly webSocket?: WebSocketConstructor | false | undefined;
  /**
   * The function that sends the client's HTTP requests. Add `webSocket: false` to send all calls with it. Default: the
   * global `fetch`.
   */
  readonly fetch?: typeof fetch | undefined;
  /**
   * Whether to connect to the leader, which saves one network hop per write. With `false`, the
   * client stays with its node until that fails, and then tries any member. Default: `true`.
   */
  readonly followLeader?: boolean | undefined;
  /**
   * The migration that this client's code needs: its id, or its name, such as drizzle-kit's `0003_add_tags`. Reads and writes
   * wait until their database has it. At their timeout they fail with `NOT_READY`, and nothing was applied. Default: none.
   */
  readonly migration?: number | string | undefined;
  /** The name of this client in the logs of the nodes. */
  readonly agent?: string | undefined;
  /** Records a span for each call. Pass `openTelemetry(api)` from `quorlite/tracing`. */
  readonly tracing?: Tracing | undefined;
  /** Overrides the client's queue sizes, buffer sizes and timeouts. */
  readonly limits?: Partial<RemoteLimits> | undefined;
  /** Replaces the clock, randomness and connections, for simulations and tests. */
  readonly runtime?: ClientRuntime | undefined;
}

const OPTIONS: { readonly [N in Exclude<keyof ConnectOptions, 'tls'>]-?: true } = {
  token: true,
  integers: true,
  decode: true,
  timeoutMs: true,
  webSocket: true,
  fetch: true,
  followLeader: true,
  migration: true,
  agent: true,
  tracing: true,
  limits: true,
  runtime: true,
};

/** The validated arguments of `connect`. */
export interface ConnectTarget {
  readonly urls: readonly string[];
  readonly limits: RemoteLimits;
  readonly options: ConnectOptions;
}

/** Creates a client on the dispatcher that `open` returns. Throws `BAD_REQUEST`. */
export function remoteClient(
  urls: string | readonly string[],
  options: ConnectOptions,
  open: (target: ConnectTarget) => Dispatching,
): Client {
  return clientOnDriver(remoteDriver(urls, options, open), options);
}

export function clientOnDriver(driver: Driver, options: ConnectOptions): Client {
  const { integers = 'auto', timeoutMs } = options;
  const { timers } = options.runtime ?? webClock();
  const client = createClient(
    yieldingDriver(options.tracing?.client(driver) ?? driver, (respond) =>
      timers.after(0, respond),
    ),
    { integers, timeoutMs },
  );
  return options.decode ? withDecoding(client, options.decode) : client;
}

/** Validates the arguments of `connect`, and creates the driver. Throws `BAD_REQUEST`. */
export function remoteDriver(
  urls: string | readonly string[],
  options: ConnectOptions,
  open: (target: ConnectTarget) => Dispatching,
): Driver {
  return targetDriver(checkTarget(urls, options), open);
}

/** Throws `BAD_REQUEST`, or `NOT_SUPPORTED` if the runtime lacks an API. */
export function checkTarget(
  urls: string | readonly string[],
  options: ConnectOptions,
): ConnectTarget {
  requireApis(['URL', 'performance.now', 'setTimeout', 'queueMicrotask']);
  requireApis(['AbortController'], "use connectSql from 'quorlite/client/sql', or load a polyfill");
  const nodes = [...new Set(urlList(urls).map(nodeUrl))];
  if (Object.hasOwn(options ?? {}, 'http')) throw httpWasRemoved();
  checkNames(options, OPTIONS, '');
  checkNames(options.limits ?? {}, DEFAULT_REMOTE_LIMITS, 'limits.');
  const { token, integers = 'auto' } = options;
  checkIntegers(integers);
  if (typeof token === 'object' && token !== null)
    throw badRequest('token must be a string, or a function that returns one');
  if (options.fetch !== undefined && typeof options.fetch !== 'function')
    throw badRequest('fetch must be a function');
  if (options.tracing && !options.tracing.client)
    throw badRequest("tracing must be created with 'quorlite/tracing'");
  if (options.migration !== undefined && !isMigrationRef(options.migration))
    throw badRequest('migration must be the id or the name of a migration');
  return { urls: nodes, limits: { ...DEFAULT_REMOTE_LIMITS, ...options.limits }, options };
}

export function targetDriver(
  target: ConnectTarget,
  open: (target: ConnectTarget) => Dispatching,
): Driver {
  const { urls, limits, options } = target;
  const { runtime, migration } = options;
  const clock = runtime ?? webClock();
  const database = databaseOfUrls(urls);
  const driver = {
    ...createRemoteDriver(open(target), clock, limits.streamCreditBytes),
    isSticky: options.followLeader === false,
  };
  const named = database ? { ...driver, database } : driver;
  return migration === undefined ? named : requiringMigration(named, migration, clock, limits);
}

function httpWasRemoved(): QuorliteError {
  return badRequest(
    "the option http was replaced by fetch: remove it and the import of 'quorlite/client/http'",
    'pass { webSocket: false, followLeader: false }, and your own fetch function as the option fetch',
  );
}

/** A mistyped option that was silently ignored would be noticed only in production. */
function checkNames(given: object, known: object, prefix: string): void {
  if (typeof given !== 'object' || given === null || Array.isArray(given)) {
    throw badRequest('options must be an object, such as { token }');
  }
  const unknown = Object.keys(given).find((name) => !Object.hasOwn(known, name));
  if (unknown === undefined) return;
  const near = didYouMean(unknown, Object.keys(known));
  throw badRequest(
    `unknown option '${prefix}${unknown}'${near}`,
    `valid options: ${Object.keys(known).join(', ')}`,
  );
}

/**
 * Validates a URL and removes trailing slashes. The path is preserved, for nodes mounted below one.
 */
function nodeUrl(text: string): string {
  let url: URL | null = null;
  try {
    url = new URL(text);
  } catch {
    // Reported below.
  }
  if (!url || !/^(https?|wss?):$/.test(url.protocol)) {
    throw badRequest(
      `'${shownArgument(text)}' is not a valid node URL`,
      'use a URL such as http://127.0.0.1:4001',
    );
  }
  const scheme = url.protocol.replace(/^ws/, 'http');
  return `${scheme}//${url.host}${url.pathname.replace(/\/+$/, '')}`;
}
