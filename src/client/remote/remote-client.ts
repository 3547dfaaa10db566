/** Which options `connect` takes, and which URLs and options it refuses. */
import type { Tracing } from '../../telemetry/tracing/contract.ts';
import { badRequest, QuorliteError } from '../../wire/error.ts';
import { didYouMean } from '../../wire/nearest.ts';
import { withoutUser } from '../../wire/without-user.ts';
import { DEFAULT_TIMEOUT_MS } from '../call-options.ts';
import { createClient } from '../client.ts';
import type { Client, DecodeOptions, IntegerMode } from '../contract.ts';
import type { Driver } from '../driver.ts';
import { checkIntegers } from '../integers.ts';
import { withDecoding } from '../with-decoding.ts';
import type { Dispatching } from './dispatcher.ts';
import { createRemoteDriver } from './driver.ts';
import { DEFAULT_REMOTE_LIMITS, type RemoteLimits } from './limits.ts';
import type { ClientRuntime } from './runtime.ts';
import { webClock } from './web-clock.ts';
import type { WebSocketConstructor } from './websocket.ts';

/** Whom a client trusts, and what it shows. `ca`, `cert` and `key` are paths of PEM files, or the PEM itself. */
export interface ClientTls {
  /** Of the cluster's own authority, as `quorlite config init` prints it; several while that is replaced. */
  readonly fingerprint?: string | readonly string[] | undefined;
  /** Authorities that are trusted, instead of the runtime's. */
  readonly ca?: string | undefined;
  /** For nodes that demand a certificate of their clients. */
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
}

/** How to connect. */
export interface ConnectOptions extends DecodeOptions {
  /** The API secret or a token. With it, a node that cannot prove that it knows the token is refused. */
  readonly token?: string | undefined;
  /** On Node, Deno and Bun; pages and Workers cannot choose whom they trust, and refuse it. With it, nothing is sent plain. */
  readonly tls?: ClientTls | undefined;
  /** How integers come out; default `auto`. */
  readonly integers?: IntegerMode | undefined;
  /** How long calls wait unless they say otherwise; default 10,000. */
  readonly timeoutMs?: number | undefined;
  /**
   * A WebSocket constructor, where the runtime has none or another one is wanted. Where upgrades are refused, plain
   * requests are made instead; `false`: from the beginning. They carry the token, and do so by themselves only over https
   * and to this machine.
   */
  readonly webSocket?: WebSocketConstructor | false | undefined;
  /** What to use instead where there is no WebSocket: `overHttp`, with a `fetch` of its own. */
  readonly http?:
    | ((options: { urls: readonly string[]; token: string | undefined }) => Driver)
    | undefined;
  /** Whether to move to the leader, which saves writes a hop; default true. False stays with the nodes given. */
  readonly followLeader?: boolean | undefined;
  /** What the nodes' logs call this client. */
  readonly agent?: string | undefined;
  /** Makes a span of each call: `openTelemetry(api)` of `quorlite/tracing`. */
  readonly tracing?: Tracing | undefined;
  readonly limits?: Partial<RemoteLimits> | undefined;
  /** Time, chance and connections of its own, for simulations and tests. */
  readonly runtime?: ClientRuntime | undefined;
}

const OPTIONS: { readonly [N in Exclude<keyof ConnectOptions, 'tls'>]-?: true } = {
  token: true,
  integers: true,
  decode: true,
  timeoutMs: true,
  webSocket: true,
  http: true,
  followLeader: true,
  agent: true,
  tracing: true,
  limits: true,
  runtime: true,
};

/** What a client is to reach, and how. */
export interface Reached {
  readonly urls: readonly string[];
  readonly limits: RemoteLimits;
  readonly options: ConnectOptions;
}

/** Makes a client whose calls go through what `open` gives. Throws `BAD_REQUEST`. */
export function remoteClient(
  urls: string | readonly string[],
  options: ConnectOptions,
  open: (reached: Reached) => Dispatching,
): Client {
  const nodes = [...new Set((typeof urls === 'string' ? [urls] : urls).map(nodeUrl))];
  if (nodes.length === 0) throw badRequest('connect() needs at least one URL');
  checkNames(options, OPTIONS, '');
  checkNames(options.limits ?? {}, DEFAULT_REMOTE_LIMITS, 'limits.');
  const { token, integers = 'auto', timeoutMs = DEFAULT_TIMEOUT_MS } = options;
  checkIntegers(integers);
  if (options.tracing && !options.tracing.client)
    throw badRequest("tracing comes from 'quorlite/tracing'");
  const { http, runtime, webSocket = globalThis.WebSocket } = options;
  const limits = { ...DEFAULT_REMOTE_LIMITS, ...options.limits };
  const driver =
    http && !runtime && !webSocket
      ? http({ urls: nodes, token })
      : createRemoteDriver(
          open({ urls: nodes, limits, options }),
          runtime ?? webClock(),
          limits.streamCreditBytes,
        );
  const client = createClient(options.tracing?.client(driver) ?? driver, { integers, timeoutMs });
  return options.decode ? withDecoding(client, options.decode) : client;
}

/** A mistyped option that silently did nothing would be found out in production. */
function checkNames(given: object, known: object, prefix: string): void {
  if (typeof given !== 'object' || given === null || Array.isArray(given)) {
    throw badRequest('options are an object, such as { token }');
  }
  const unknown = Object.keys(given).find((name) => !Object.hasOwn(known, name));
  if (unknown === undefined) return;
  const near = didYouMean(unknown, Object.keys(known));
  throw new QuorliteError('BAD_REQUEST', `there is no option '${prefix}${unknown}'${near}`, {
    hint: `known are ${Object.keys(known).join(', ')}`,
  });
}

/** Checks a URL and writes it in one way: no slash at the end. A path is kept, for nodes mounted below one. */
function nodeUrl(text: string): string {
  let url: URL | null = null;
  try {
    url = new URL(text);
  } catch {
    // Said below, with the schemes that are accepted.
  }
  if (!url || !/^(https?|wss?):$/.test(url.protocol)) {
    throw new QuorliteError('BAD_REQUEST', `'${withoutUser(text)}' is no URL of a node`, {
      hint: 'write it like http://127.0.0.1:4001',
    });
  }
  const scheme = url.protocol.replace(/^ws/, 'http');
  return `${scheme}//${url.host}${url.pathname.replace(/\/+$/, '')}`;
}
