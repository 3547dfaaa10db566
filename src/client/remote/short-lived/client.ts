/** Assembles a client whose simple calls are one request each. `docs/reference/short-lived-clients.md` has the rules. */
import type { Client } from '../../contract.ts';
import type { Driver } from '../../driver.ts';
import { share } from '../../sharing/share.ts';
import { Pauses } from '../driver.ts';
import { type ConnectOptions, checkTarget, clientOnDriver } from '../remote-client.ts';
import { type ClientRuntime, randomFraction } from '../runtime.ts';
import { ShortLivedTransport } from './transport.ts';

/** `send` and `options.runtime` must reach the same node. `url` must not name a database. Throws `BAD_REQUEST`. */
export function shortLivedClient(
  url: string,
  send: typeof fetch,
  options: ConnectOptions & { readonly runtime: ClientRuntime },
): Client {
  const { runtime } = options;
  const transport = new ShortLivedTransport(checkTarget(url, options), send, runtime);
  const pauses = new Pauses(runtime.timers);
  const driver: Driver = {
    isSticky: true,
    convertsParams: () => true,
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
  return clientOnDriver(driver, options, share);
}
