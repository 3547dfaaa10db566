/**
 * Serves index.html and, under /quorlite/, the browser bundles of the installed package. Any static file server
 * works as well. Usage: `node serve.mjs [port]`
 */
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { createRequire } from 'node:module';
import { basename, dirname, extname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

const here = dirname(fileURLToPath(import.meta.url));
const quorlite = dirname(createRequire(import.meta.url).resolve('quorlite/package.json'));
const TYPES = { '.html': 'text/html', '.js': 'text/javascript', '.wasm': 'application/wasm' };

const server = createServer(async (request, response) => {
  const { pathname } = new URL(request.url, 'http://localhost');
  const name = basename(pathname) || 'index.html';
  const folder = pathname.startsWith('/quorlite/') ? join(quorlite, 'dist', 'browser') : here;
  try {
    const bytes = await readFile(join(folder, name));
    response.writeHead(200, { 'content-type': TYPES[extname(name)] ?? 'text/plain' }).end(bytes);
  } catch {
    response.writeHead(404).end('not found');
  }
});
server.listen(Number(process.argv[2] ?? 8080), '127.0.0.1', () => {
  process.stdout.write(`open http://127.0.0.1:${server.address().port}/ in three tabs\n`);
});
