/**
 * Origin policy for HTTP requests and WebSocket upgrades. Web pages may call a node from its own
 * origin and from `origins`. A node without authentication also checks the Host header, to prevent
 * DNS rebinding.
 */
import { isLocalName } from '../../config/address.ts';
import { QuorliteError } from '../../util/error.ts';
import { isUrl } from '../../util/url.ts';

/** The request headers that the policy reads; null if absent. */
export interface CallerHeaders {
  readonly host: string | null;
  readonly origin: string | null;
  readonly site: string | null;
  readonly mode: string | null;
}

export interface OriginPolicy {
  /** True without authentication. If false, callers need not read `site` and `mode`. */
  readonly open: boolean;
  /** Returns an allowed cross-origin, which needs CORS headers, or null. Throws `FORBIDDEN`. */
  admit(caller: CallerHeaders): string | null;
}

export function createOriginPolicy(options: {
  /**
   * Allowed cross-origins, as `scheme://host[:port]`. `*` allows any, and requires authentication.
   */
  readonly origins: readonly string[];
  /** The node's own URL. Its host is a valid Host header. */
  readonly url: string;
  /** Whether every call requires a token. */
  readonly authenticated: boolean;
  /** Whether the application checks callers. The hosts of `origins` are then valid Host headers too. */
  readonly isProtectedByApplication?: boolean;
}): OriginPolicy {
  const { authenticated } = options;
  const any = authenticated && options.origins.includes('*');
  const allowed = new Set(options.origins.filter((origin) => origin !== '*').map(normalize));
  const ownUrls = [options.url, ...(options.isProtectedByApplication ? allowed : [])];
  const hosts = new Set(ownUrls.filter((url) => url !== '').map(hostnameOf));

  let lastGood: string | null = null;

  function checkHost(host: string | null): void {
    if (host !== null && host === lastGood) return;
    if (host === null) throw new QuorliteError('FORBIDDEN', 'the Host header is missing');
    const name = hostnameOf(`http://${host}`);
    if (isLocalName(name) || hosts.has(name)) {
      lastGood = host;
      return;
    }
    throw new QuorliteError('FORBIDDEN', 'the Host header does not match this node', {
      hint: "set secretApi. Without it a node accepts only loopback names, and with 'none' also the hosts of its own URL and of origins",
    });
  }

  function admit({ host, origin, site, mode }: CallerHeaders): string | null {
    if (!authenticated) checkHost(host);
    if (origin === null) {
      // Another site could still cause work by loading a URL of this node, for example as an image.
      if (!authenticated && site === 'cross-site' && mode !== 'navigate') throw crossOrigin();
      return null;
    }
    if (any || allowed.has(origin)) return origin;
    if (host !== null && isSameHost(origin, host)) return null;
    throw crossOrigin();
  }
  return { open: !authenticated, admit };
}

function crossOrigin(): QuorliteError {
  return new QuorliteError('FORBIDDEN', 'requests from this origin are not allowed', {
    hint: 'add the origin to origins in the node configuration',
  });
}

/** Ignores the scheme, which a TLS-terminating proxy hides. */
function isSameHost(origin: string, host: string): boolean {
  const separator = origin.indexOf('://');
  if (separator < 0) return false;
  return origin.slice(separator + 3).toLowerCase() === host.toLowerCase();
}

function normalize(origin: string): string {
  const url = isUrl(origin) ? new URL(origin) : null;
  if (url === null || url.host === '' || url.pathname.length > 1 || url.search !== '') {
    throw new QuorliteError('CONFIG_INVALID', `origins: "${origin}" is not scheme://host[:port]`);
  }
  // `URL` treats the origins of extensions and native shells as opaque, but browsers send their
  // scheme and host.
  return url.origin === 'null' ? `${url.protocol}//${url.host}` : url.origin;
}

function hostnameOf(url: string): string {
  return isUrl(url) ? new URL(url).hostname.toLowerCase() : '';
}
