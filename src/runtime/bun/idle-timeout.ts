/**
 * Exempts the node's requests from the idle timeout of `Bun.serve`, 10 seconds by default. A request has its own
 * deadline, and may be silent until then.
 */
import { type BunServer, bunApi } from './api.ts';

let standIn: BunServer | null | undefined;

/** `given` is the second argument of `node.fetch`. A copy of a request has no connection, and is unaffected. */
export function disableIdleTimeout(request: Request, given: unknown): void {
  const server = given as BunServer | null | undefined;
  if (typeof server?.timeout === 'function') server.timeout(request, 0);
  else {
    if (standIn === undefined) standIn = stoppedServer();
    standIn?.timeout(request, 0);
  }
}

/**
 * `timeout` acts on the connection of the request, whichever server it is called on, and Bun offers it only as a method
 * of a server. This one is stopped before it can accept a connection.
 */
function stoppedServer(): BunServer | null {
  try {
    // Without `id: null`, `bun --hot` would return the application's server if that has the same address.
    const options = { id: null, hostname: '127.0.0.1', port: 0, fetch: () => new Response(null) };
    const server = bunApi().serve(options);
    void server.stop(true);
    return server;
  } catch {
    // Without a loopback interface, the application's timeout applies.
    return null;
  }
}
