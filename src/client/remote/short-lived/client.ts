/** Assembles a client whose simple calls are one request each. `docs/reference/short-lived-clients.md` has the rules. */

import type { Client } from '../../contract.ts';
import type { Driver } from '../../driver.ts';
import { Pauses } from '../driver.ts';
import type { QueuedWrite } from '../http/write-queue.ts';
import { runtimeOf } from '../open-dispatcher.ts';
import { ClientState } from '../per-request/client-state.ts';
import { perRequestDriver } from '../per-request/driver.ts';
import { type ConnectOptions, checkTarget, clientOnDriver } from '../remote-client.ts';
import { type ClientRuntime, randomFraction } from '../runtime.ts';
import { ShortLivedTransport } from './transport.ts';

const TRAITS = { isSticky: true, convertsParams: (): boolean => true };

/**
 * `send` and the runtimes must reach the same node. `url` must not name a database. With `queued`, the client sends one write,
 * which takes that place among the writes of other clients. Throws `BAD_REQUEST`.
 */
export function shortLivedClient(
  url: string,
  send: typeof fetch,
  options: ConnectOptions,
  createRuntime: () => ClientRuntime = () => runtimeOf(options),
  queued?: QueuedWrite,
): Client {
  const target = checkTarget(url, options);
  const state = new ClientState(options.token);
  function open(runtime: ClientRuntime): Driver {
    const own = { ...target, options: { ...options, runtime } };
    return driverOn(new ShortLivedTransport(own, send, runtime, state, queued), runtime);
  }
  return clientOnDriver(perRequestDriver({ traits: TRAITS, createRuntime, open }), options);
}

function driverOn(transport: ShortLivedTransport, runtime: ClientRuntime): Driver {
  const pauses = new Pauses(runtime.timers);
  return {
    ...TRAITS,
    write: (operation, limits, done) => transport.write(operation, limits, done),
    query: (query, limits, done) => transport.query(query, limits, done),
    async ready(limits) {
      await transport.call('ready', {}, limits, (left) => transport.connection.ready(left));
    },
    status: (limits) =>
      transport.call('status', {}, limits, (left) => transport.connection.status(left)),
    settings: (limits) =>
      transport.call('settings', { all: true }, limits, (left) =>
        transport.connection.settings(left),
      ),
    stream: (query, limits) => transport.connection.stream(query, limits),
    export: (freshness, limits, form) => transport.connection.export(freshness, limits, form),
    findDatabase: (limits) => transport.connection.findDatabase!(limits),
    rights: (limits) => transport.connection.rights!(limits),
    grant: (limits) => transport.connection.grant!(limits),
    metrics: (limits) => transport.connection.metrics(limits),
    admin: (request, limits) => transport.connection.admin(request, limits),
    statements: (request, limits) => transport.connection.statements(request, limits),
    backup: (request, limits) => transport.connection.backup(request, limits),
    snapshot: (limits) => transport.connection.snapshot(limits),
    pause: (ms, signal) => pauses.pause(ms, signal),
    monotonicMs: () => runtime.monotonicMs(),
    random: () => randomFraction(runtime.entropy),
    close() {
      pauses.close();
      return transport.close();
    },
  };
}
