/**
 * Which connection a `fetch` request came over, so that the limits of one client hold for it (`maxClientReads`,
 * `maxClientBufferBytes`). Servers tell by what they hand over beside the request: Hono's adapter for Node its messages, Deno the
 * peer's address, Bun itself. A request that comes alone counts as a connection of its own.
 */
import type { RequestEnvironment } from '../../api/context.ts';
import type { ReadClient } from '../../node/contract.ts';

/** A `ServerResponse`, of HTTP/1 or 2. */
interface Outgoing {
  readonly writableLength: number;
  once(event: 'close', listener: () => void): unknown;
}

/** What is used of all of them. */
interface Beside {
  readonly incoming?: { readonly socket?: { remoteAddress?: string; remotePort?: number } };
  readonly outgoing?: Outgoing;
  readonly remoteAddr?: { readonly hostname?: string; readonly port?: number };
  requestIP?(request: Request): { readonly address: string; readonly port: number } | null;
}

class Connection implements ReadClient {
  /** Answers that are not sent yet, where the server shows them. */
  readonly answers = new Set<Outgoing>();

  get bufferedBytes(): number {
    let bytes = 0;
    for (const { writableLength } of this.answers) bytes += writableLength;
    return bytes;
  }
}

/** By the peer's address and port. No server says when one closes: it is known for as long as a read or an answer holds it. */
const known = new Map<string, WeakRef<Connection>>();
const forgotten = new FinalizationRegistry<string>((peer) => {
  if (known.get(peer)?.deref() === undefined) known.delete(peer);
});

/** What the API is told beside `request`. */
export function environmentOf(request: Request, given: unknown): RequestEnvironment {
  const beside = (given ?? {}) as Beside;
  const peer = peerOf(request, beside);
  if (peer === null) return {};
  const client = known.get(peer)?.deref() ?? open(peer);
  const { outgoing } = beside;
  if (outgoing !== undefined) {
    client.answers.add(outgoing);
    outgoing.once('close', () => client.answers.delete(outgoing));
  }
  return { client };
}

function open(peer: string): Connection {
  const connection = new Connection();
  known.set(peer, new WeakRef(connection));
  forgotten.register(connection, peer);
  return connection;
}

function peerOf(request: Request, beside: Beside): string | null {
  const socket = beside.incoming?.socket;
  if (socket) return peerAt(socket.remoteAddress, socket.remotePort);
  if (beside.requestIP) {
    const address = beside.requestIP(request);
    return peerAt(address?.address, address?.port);
  }
  try {
    return peerAt(beside.remoteAddr?.hostname, beside.remoteAddr?.port);
  } catch {
    // Deno refuses to tell once the request is closed.
    return null;
  }
}

function peerAt(host: string | undefined, port: number | undefined): string | null {
  return port ? `${host} ${port}` : null;
}
