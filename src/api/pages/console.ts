/**
 * Serves the console with its caching and security headers. It is one page and its files, which need no token; what the
 * page asks for then does. Nothing is inline and nothing comes from elsewhere, so the policy allows neither.
 */
import type { ConsoleFiles } from '../../config/console-files.ts';
import { QuorliteError } from '../../wire/error.ts';
import type { Call } from '../context.ts';
import { type AnyRoute, route } from '../route.ts';
import { escapeHtml, pageResponse } from './page.ts';

const POLICY = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "img-src 'self' data:",
  "connect-src 'self'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
  "require-trusted-types-for 'script'",
].join('; ');

const SAFE: { readonly [header: string]: string } = {
  'content-security-policy': POLICY,
  'cross-origin-resource-policy': 'same-origin',
  'permissions-policy': 'camera=(), geolocation=(), microphone=()',
  'referrer-policy': 'no-referrer',
  'x-content-type-options': 'nosniff',
  'x-frame-options': 'DENY',
};

/** In the page: whether it has to ask for a token. */
const ACCESS = '<meta name="quorlite-access" content="open"';

/** Where the files are, relative to the page. */
const FOLDER = 'console';

/** The page; where the console is not there, a plain one. */
async function page(call: Call): Promise<Response> {
  const { api, request } = call;
  const { pathname } = new URL(request.url);
  // Both pages have relative links, so their path must end in a slash. There may be more of it than is known here.
  if (api.basePath !== '' && pathname === api.basePath) {
    const location = `./${pathname.slice(pathname.lastIndexOf('/') + 1)}/`;
    return new Response(null, { status: 308, headers: { location } });
  }
  const found = await filesOf(call);
  if (found === null) return pageResponse(call);
  let html = api.gate.required
    ? found.page.replace(ACCESS, ACCESS.replace('open', 'token'))
    : found.page;
  let policy = POLICY;
  if (api.linkBase !== '') {
    // A framework that strips the path takes the slash along: the page must not depend on it.
    html = html.replace('<head>', () => `<head><base href="${escapeHtml(api.linkBase)}/">`);
    policy = POLICY.replace("base-uri 'none'", "base-uri 'self'");
  }
  const headers = {
    ...SAFE,
    'content-security-policy': policy,
    'content-type': 'text/html; charset=utf-8',
    'cache-control': 'no-cache',
  };
  return new Response(html, { headers });
}

/** A file, whose name changes whenever its content does. */
async function file(call: Call): Promise<Response> {
  const found = await filesOf(call);
  const name = call.path['file']!;
  const known = found !== null && Object.hasOwn(found.files, name) ? found.files[name] : undefined;
  if (found === null || known === undefined) {
    throw new QuorliteError('NOT_FOUND', 'no such path');
  }
  const headers: Record<string, string> = {
    ...SAFE,
    'content-type': known.type,
    'cache-control': 'public, max-age=31536000, immutable',
    etag: `"${name}"`,
    vary: 'Accept-Encoding',
  };
  const { headers: asked } = call.request;
  if (asked.get('if-none-match') === headers['etag']) {
    return new Response(null, { status: 304, headers });
  }
  const gzipped = await found.read(name);
  if (!takesGzip(asked.get('accept-encoding'))) {
    return new Response(inflate(gzipped), { headers });
  }
  headers['content-encoding'] = 'gzip';
  headers['content-length'] = String(gzipped.length);
  // Workers would compress once more unless they are told.
  const init: ResponseInit & { encodeBody: 'manual' } = { headers, encodeBody: 'manual' };
  return new Response(gzipped as Uint8Array<ArrayBuffer>, init);
}

function filesOf({ api }: Call): Promise<ConsoleFiles | null> {
  return api.console?.() ?? Promise.resolve(null);
}

/** Whether an `Accept-Encoding` names gzip and does not refuse it (RFC 9110, section 12.5.3). */
function takesGzip(header: string | null): boolean {
  return (header ?? '').split(',').some((part) => {
    const [coding, ...parameters] = part
      .trim()
      .toLowerCase()
      .split(/\s*;\s*/);
    return coding === 'gzip' && !parameters.some((one) => /^q=0(\.0*)?$/.test(one));
  });
}

function inflate(gzipped: Uint8Array): ReadableStream<Uint8Array> {
  const whole = new Blob([gzipped as Uint8Array<ArrayBuffer>]).stream();
  return whole.pipeThrough(new DecompressionStream('gzip'));
}

/** The routes of the console. */
export const consoleRoutes: readonly AnyRoute[] = [
  route({
    method: 'GET',
    path: '/',
    summary: 'Get the web console',
    access: 'page',
    answer: 'text/html',
    handle: page,
  }),
  route({
    method: 'GET',
    path: `/${FOLDER}/:file`,
    summary: 'Get a static file of the web console',
    access: 'page',
    answer: 'application/octet-stream',
    handle: file,
  }),
];
