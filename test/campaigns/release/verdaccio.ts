/** Sets up a Verdaccio without an upstream registry. It holds this checkout's copies of Quorlite's dependencies. */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { ROOT } from '../../support/source.ts';

export const NPM_PORT = 4873;
export const REGISTRY: string = `http://127.0.0.1:${NPM_PORT}/`;
/** Old enough for package managers that avoid new versions. */
const LONG_AGO = '2020-01-01T00:00:00.000Z';

/** Returns the path of its configuration file. */
export function setUpVerdaccio(directory: string): string {
  const storage = join(directory, 'storage');
  const { packages } = JSON.parse(readFileSync(join(ROOT, 'package-lock.json'), 'utf8'));
  for (const [path, { dev }] of Object.entries<{ dev?: boolean }>(packages)) {
    if (path !== '' && !dev && existsSync(join(ROOT, path))) store(join(ROOT, path), storage);
  }
  const config = {
    storage,
    listen: `127.0.0.1:${NPM_PORT}`,
    max_body_size: '100mb',
    uplinks: {},
    packages: { quorlite: { access: '$all', publish: '$all' }, '**': { access: '$all' } },
    web: { enable: false },
    log: { type: 'stdout', level: 'warn' },
  };
  const file = join(directory, 'config.yaml');
  writeFileSync(file, JSON.stringify(config));
  return file;
}

/** Writes Verdaccio's files directly, because `npm publish` would follow each package's own `publishConfig`. */
function store(installed: string, storage: string): void {
  const manifest = JSON.parse(readFileSync(join(installed, 'package.json'), 'utf8'));
  const { name, version } = manifest;
  const directory = join(storage, name);
  const file = `${basename(name)}-${version}.tgz`;
  mkdirSync(directory, { recursive: true });
  const flags = ['--exclude=./node_modules', '--hard-dereference', '--transform=s,^\\.,package,'];
  execFileSync('tar', ['-czf', join(directory, file), ...flags, '-C', installed, '.']);
  const bytes = readFileSync(join(directory, file));
  const dist = {
    tarball: `${REGISTRY}${name}/-/${file}`,
    shasum: createHash('sha1').update(bytes).digest('hex'),
    integrity: `sha512-${createHash('sha512').update(bytes).digest('base64')}`,
  };
  const index = join(directory, 'package.json');
  const known = existsSync(index) ? JSON.parse(readFileSync(index, 'utf8')) : {};
  const document = {
    name,
    'dist-tags': { latest: version },
    versions: { ...known.versions, [version]: { ...manifest, dist } },
    time: { ...known.time, created: LONG_AGO, modified: LONG_AGO, [version]: LONG_AGO },
  };
  writeFileSync(index, JSON.stringify(document));
}
