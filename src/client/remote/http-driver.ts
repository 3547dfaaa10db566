/**
 * An HTTP-only driver, for callers with a custom `fetch`. Otherwise `connect` falls back to HTTP by
 * itself.
 */

import type { TokenFunction } from '../../wire/access/token-format.ts';
import { checkOptions } from '../call-options.ts';
import type { Driver } from '../driver.ts';
import { credentialsFor } from './credentials.ts';
import { Dispatcher } from './dispatcher.ts';
import { createRemoteDriver } from './driver.ts';
import { DEFAULT_REMOTE_LIMITS } from './limits.ts';
import { webRuntime } from './web-runtime.ts';

/** Options of `overHttp`. */
export interface HttpOptions {
  /** The URLs of the nodes. */
  readonly urls: readonly string[];
  /** The API secret or a token, or a function that returns one. It is sent with every request. */
  readonly token: string | TokenFunction | undefined;
  /** The `fetch` function to use. Default: the global one. */
  readonly fetch?: typeof fetch | undefined;
}

/**
 * A transport for the `http` option of `connect`. It uses plain HTTP requests, and contacts only
 * the given URLs.
 *
 * @example
 * import { overHttp } from 'quorlite/client/http';
 *
 * const db = connect('https://db.example.com', { token, http: overHttp, webSocket: false });
 */
export function overHttp(options: HttpOptions): Driver {
  checkOptions('overHttp', options, ['urls', 'token', 'fetch']);
  const { urls, token, fetch } = options;
  const runtime = webRuntime({ webSocket: undefined, fetch });
  const limits = DEFAULT_REMOTE_LIMITS;
  const dispatcher = new Dispatcher({
    urls,
    follow: false,
    agent: 'quorlite over HTTP',
    runtime,
    limits,
    credentials: credentialsFor(token, runtime),
  });
  return createRemoteDriver(dispatcher, runtime, limits.streamCreditBytes);
}
