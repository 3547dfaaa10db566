/** The part of JSR's API that Deno uses to publish and install one package: `node jsr-mock.mjs PORT DIRECTORY`. */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';

const [port, root] = process.argv.slice(2);
const API = /^\/api\/scopes\/([\w-]+)\/packages\/([\w-]+)(?:\/versions\/([\d.]+))?$/;

function store(scope, name, version, tarball) {
  const base = join(root, `@${scope}`, name);
  const directory = join(base, version);
  mkdirSync(directory, { recursive: true });
  execFileSync('tar', ['-xzf', '-', '-C', directory], { input: tarball });
  const manifest = {};
  for (const file of readdirSync(directory)) {
    const bytes = readFileSync(join(directory, file));
    const checksum = `sha256-${createHash('sha256').update(bytes).digest('hex')}`;
    manifest[`/${file}`] = { size: bytes.length, checksum };
  }
  const { exports } = JSON.parse(readFileSync(join(directory, 'deno.json'), 'utf8'));
  writeFileSync(join(base, `${version}_meta.json`), JSON.stringify({ manifest, exports }));
  const meta = { scope, name, latest: version, versions: { [version]: {} } };
  writeFileSync(join(base, 'meta.json'), JSON.stringify(meta));
}

/** Returns the body, or undefined for status 404. */
async function respond(request) {
  const { pathname } = new URL(request.url, 'http://127.0.0.1');
  const [, scope, name, version] = API.exec(pathname) ?? [];
  if (scope === undefined) {
    const file = join(root, pathname);
    return existsSync(file) ? readFileSync(file) : undefined;
  }
  if (request.method === 'POST') {
    store(scope, name, version, await buffer(request));
    return JSON.stringify({ id: 'task', status: 'success', error: null });
  }
  return version === undefined || existsSync(join(root, `@${scope}`, name, version))
    ? '{}'
    : undefined;
}

createServer(async (request, response) => {
  const body = await respond(request);
  response.writeHead(body === undefined ? 404 : 200);
  response.end(body ?? JSON.stringify({ code: 'notFound', message: 'Not found' }));
}).listen(Number(port), '127.0.0.1', () => process.stdout.write('listening\n'));
