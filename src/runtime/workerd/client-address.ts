/** A Worker cannot see the address that it listens on, and a client of a self-hosted workerd can send any `Host`. */
import { isLoopback, parseHostPort } from '../../config/address.ts';
import { QuorliteError } from '../../util/error.ts';

/** Throws `FORBIDDEN` for a client on another machine. Only a self-hosted workerd sets `clientIp`; Cloudflare routes by `Host`. */
export function requireLocalClient(request: Request): void {
  const address = (request as { cf?: { clientIp?: string } }).cf?.clientIp;
  if (address === undefined) return;
  const host = parseHostPort(address)?.host ?? address;
  if (isLoopback(host.replace(/^::ffff:/, ''))) return;
  throw new QuorliteError('FORBIDDEN', 'a node without secretApi serves only its own machine', {
    hint: "set QUORLITE_SECRET_API, or set it to 'none' if your Worker or proxy authorizes every request",
  });
}
