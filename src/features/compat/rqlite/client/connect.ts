/**
 * `connect('rqlite://…')`: a driver for rqlite clusters. The protocol code is loaded on the first
 * call.
 */

import { checkOptions } from '../../../../client/call-options.ts';
import type { Client } from '../../../../client/contract.ts';
import type { Driver, DriverQuery } from '../../../../client/driver.ts';
import { checkTarget, clientOnDriver } from '../../../../client/remote/remote-client.ts';
import { requireApis } from '../../../../client/web-apis.ts';
import { asQuorliteError, QuorliteError } from '../../../../util/error.ts';
import { ByteWriter } from '../../../../wire/bytes.ts';
import { toSqlParams } from '../../../../wire/value.ts';
import { type Address, parseAddress } from './address.ts';
import { OPTIONS, type RqliteOptions } from './options.ts';
import type { Rqlite } from './rqlite.ts';

export function isRqlite(urls: string | readonly string[]): boolean {
  return /^rqlites?:/i.test(String(urls));
}

/**
 * Creates a client for an rqlite cluster. It supports the query methods, `stream`, `execute`,
 * `run`, `txn` and `batch`; other calls fail with `NOT_SUPPORTED`. Throws `BAD_REQUEST` for an
 * invalid URL or option.
 *
 * @example
 * const db = connectRqlite('rqlite://10.0.0.1:4001,10.0.0.2:4001');
 */
export function connectRqlite(
  urls: string | readonly string[],
  options: RqliteOptions = {},
): Client {
  requireApis(['URL']);
  checkOptions('an rqlite client', options, [...OPTIONS, 'fetch']);
  const { fetch: _, ...shared } = options;
  const address = parseAddress([urls].flat());
  const checked = checkTarget(address.urls, shared).options;
  return sqlOnly(clientOnDriver(driverOf(address, options), checked));
}

function sqlOnly(client: Client): Client {
  const cluster = { ...client.cluster, status: reject };
  return {
    ...client,
    database: (name) => sqlOnly(client.database(name)),
    cluster,
    status: reject,
    begin: reject,
    transaction: reject,
    import: reject,
    share: reject,
    act: reject,
  };
}

function driverOf(address: Address, options: RqliteOptions): Driver {
  let rqlite: Promise<Rqlite> | undefined;

  /** Calls share the promise, so that they keep their order. */
  function load(): Promise<Rqlite> {
    rqlite ??= import('./rqlite.ts').then(
      ({ Rqlite }) => new Rqlite(address, options),
      (error) => {
        rqlite = undefined;
        throw error;
      },
    );
    return rqlite;
  }

  async function read(
    ...[given, limits]: Parameters<Driver['stream']>
  ): ReturnType<Rqlite['query']> {
    if (given.call) refuse();
    requireApis(['structuredClone']);
    const query: DriverQuery = { ...given, params: structuredClone(toSqlParams(given.params)) };
    return (await load()).query(query, limits);
  }

  return {
    async write(encode, limits, done) {
      try {
        const out = new ByteWriter(256);
        encode(out);
        done((await (await load()).write(out.view(), limits)) ?? refuse());
      } catch (error) {
        done({ ok: false, index: 0, error: asQuorliteError(error) });
      }
    },
    query(query, limits, done) {
      read(query, limits).then(
        (result) => done(null, result),
        (error) => done(asQuorliteError(error, 'not-applied'), null),
      );
    },
    async stream(query, limits) {
      const { columns, rows } = await read(query, limits);
      const portions = [rows];
      return { columns, next: async () => portions.pop() ?? null, close() {} };
    },
    ready: async (limits) => (await load()).ready(limits),
    close: async () => (await load()).close(),
    // Used only to determine the format of Dates.
    status: async () => ({ dates: 'iso' }) as Awaited<ReturnType<Driver['status']>>,
    export: refuse,
    settings: reject,
    metrics: reject,
    admin: reject,
    statements: reject,
    backup: reject,
    snapshot: reject,
    pause: reject,
    monotonicMs: () => performance.now(),
    random: Math.random,
  };
}

function refuse(): never {
  throw new QuorliteError('NOT_SUPPORTED', 'this call is not supported with rqlite', {
    hint: 'use the query methods, stream, execute, run, txn or batch',
  });
}

async function reject(): Promise<never> {
  refuse();
}
