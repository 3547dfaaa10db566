/**
 * Puts the package's dependencies into `dist/node`, so that it loads from any path. With `"nodeModulesDir": "none"`, Deno
 * does not resolve the bare imports of such files (decision 0001).
 */
import { readdirSync, readFileSync } from 'node:fs';
import { isBuiltin } from 'node:module';
import { join } from 'node:path';

/** The directory of the package that contains a module. */
const PACKAGE_DIRECTORY = /^.*[\\/]node_modules[\\/](@[^\\/]+[\\/])?[^\\/]+/;
const RUNTIME_WS = '\0ws';

/** Bun has its own `ws`, as a built-in module. The pure calls let users' bundlers omit ours if they do not use it. */
const RUNTIME_WS_CODE = `
function load() {
  return process.getBuiltinModule('ws') ?? require('ws');
}
export const WebSocket = /* @__PURE__ */ (() => load().WebSocket)();
export const WebSocketServer = /* @__PURE__ */ (() => load().WebSocketServer)();`;

/** A rolldown plugin. `peers` are the application's own packages, so they stay outside of the bundle. */
export function bundledPackages(peers) {
  function resolveId(name, importer) {
    if (name === 'ws' && importer !== RUNTIME_WS) return RUNTIME_WS;
    // This repository installs Drizzle 1.0 under an alias.
    const id = name.replace('drizzle-orm-1', 'drizzle-orm');
    if (isBuiltin(id)) return external(id.replace(/^(node:)?/, 'node:'));
    return peers.some((peer) => `${id}/`.startsWith(`${peer}/`)) ? external(id) : null;
  }
  function load(path) {
    if (path === RUNTIME_WS) return RUNTIME_WS_CODE;
    return PACKAGE_DIRECTORY.test(path) ? withoutRequire(readFileSync(path, 'utf8')) : null;
  }
  return { name: 'packages', resolveId, load, renderChunk: withoutSourceMap };
}

function external(id) {
  return { id, external: true, moduleSideEffects: false };
}

/** The text decoders of `@exodus/bytes` have large tables, and a client needs only its Base64. */
const TEXT_DECODERS = /@exodus[\\/]bytes[\\/](fallback[\\/])?(encoding|\w+-byte|utf)/;

/** A group for rolldown's `codeSplitting`, which gives each package its own file. */
export const PACKAGE_CHUNKS = {
  name(path) {
    if (TEXT_DECODERS.test(path)) return 'text-decoders';
    const directory = PACKAGE_DIRECTORY.exec(path)?.[0];
    return directory?.slice(directory.indexOf('node_modules')) ?? null;
  },
};

export function isPackageChunk({ moduleIds }) {
  return moduleIds.some((path) => PACKAGE_DIRECTORY.test(path));
}

/** The paths of a package's sources depend on the user's package manager, so its map stays empty. */
function withoutSourceMap(code, chunk) {
  return isPackageChunk(chunk) ? { code, map: { mappings: '' } } : null;
}

/**
 * `require` would need `import.meta.url`, which is lost when users bundle as CommonJS. An import of `node:http` would
 * load `fetch` at every start. The optional native add-ons of `ws` are turned off.
 */
function withoutRequire(code) {
  return code
    .replace(/\brequire\((['"])([\w:/]+)\1\)/g, (call, _, name) =>
      isBuiltin(name) || name.startsWith('node:') ? `process.getBuiltinModule('${name}')` : call,
    )
    .replace(/process\.env\.WS_NO_(BUFFER_UTIL|UTF_8_VALIDATE)/g, 'true');
}

/** The licences of the packages that contain `modules`. */
export function licenceNotices(modules) {
  const directories = modules.flatMap((path) => PACKAGE_DIRECTORY.exec(path)?.[0] ?? []);
  return [...new Set(directories)].sort().map(noticeOf).join('\n');
}

function noticeOf(directory) {
  const { name, version } = JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8'));
  const files = readdirSync(directory)
    .filter((file) => /^(licen[cs]e|notice)/i.test(file))
    .map((file) => join(directory, file));
  // Some packages are published without their licence.
  if (files.length === 0) files.push(new URL(`licences/${name}.txt`, import.meta.url));
  const texts = files.map((file) => readFileSync(file, 'utf8').trim());
  return `===== ${name} ${version} =====\n\n${texts.join('\n\n')}\n`;
}
