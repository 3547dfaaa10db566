import type { ReadClient } from '../../../node/contract.ts';
import type { Caller } from '../../access/contract.ts';
import type { ApiContext, Call } from '../../context.ts';
import type { ApiRequest } from '../../messages.ts';
import { apiOf } from '../../serve-route.ts';

/**
 * Presents WebSocket messages as HTTP calls, so that both transports share the read and write
 * paths.
 */
export class SocketCalls {
  readonly #api: ApiContext;
  readonly #client: ReadClient;
  readonly #gone = new AbortController();
  readonly #listeners = new Set<() => void>();

  constructor(api: ApiContext, client: ReadClient) {
    this.#api = api;
    this.#client = client;
  }

  open(caller: Caller, bytes: number): Call {
    const request: ApiRequest = {
      method: 'GET',
      url: '',
      body: null,
      arrayBuffer: async () => new ArrayBuffer(0),
      headers: {
        get: (name) => (name === 'content-length' ? String(bytes) : null),
        has: (name) => name === 'content-length',
      },
      signal: this.#gone.signal,
      onHangUp: this.#onHangUp,
    };
    const api = apiOf(this.#api, caller, this.#api.monitor.door('hrana'), null);
    return {
      api,
      request,
      caller,
      body: undefined,
      path: {},
      query: null,
      client: this.#client,
      outcome: 'not-applied',
    };
  }

  /** Cancels all calls. */
  hangUp(): void {
    this.#gone.abort();
    for (const listener of this.#listeners) listener();
  }

  readonly #onHangUp = (listener: () => void): (() => void) => {
    if (this.#gone.signal.aborted) listener();
    else this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  };
}
