/** The complete application of the Workers guide, built by drizzle-kit and Wrangler, on workerd. */

import { execFile } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
} from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { migrate } from '../../../src/features/compat/adapters/drizzle/migrator.ts';
import { isBuiltWithTypes } from '../../support/build.ts';
import { ciOrCampaign } from '../../support/campaign.ts';
import { fencedBlocks } from '../../support/doc-blocks.ts';
import { samples, writeFiles } from '../../support/doc-samples.ts';
import { type Miniflare, startMiniflare } from '../../support/miniflare.ts';
import { MINIFLARE, MODULES, useProject } from '../../support/orm-cluster.ts';
import { freePorts, patientClient } from '../../support/process-cluster.ts';
import { ROOT } from '../../support/source.ts';

const GUIDE = 'docs/guides/workers.md';
const PRODUCTION = 'docs/guides/workers-production.md';
const FILES = samples(['wrangler.jsonc', 'tsconfig.json', 'schema.ts', 'index.ts'], GUIDE);
const OWN = join(ROOT, 'node_modules');
const NEW_MODULES = join(import.meta.dirname, 'drizzle-1', 'node_modules');
const { dependencies } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
const DEPENDENCIES = new Set([
  'hono',
  ...Object.keys(dependencies).map((name) => name.split('/')[0]!),
]);
const VERSIONS = [
  { version: '0.45', orm: OWN, kit: MODULES, entry: 'quorlite/drizzle' },
  { version: '1.0', orm: NEW_MODULES, kit: NEW_MODULES, entry: 'quorlite/drizzle/v1' },
];

const project = useProject(0);

/** The first shell block of the two pages that contains `part`, without `npx`. */
function commands(part: string): string {
  const { code } = [GUIDE, PRODUCTION]
    .flatMap(fencedBlocks)
    .find((one) => one.language === 'sh' && one.code.includes(part))!;
  return code.replaceAll('npx ', '');
}

/** The application with the class that backs it up. */
function withBackups(index: string): string {
  const { code } = fencedBlocks(PRODUCTION).find(({ language }) => language === 'ts')!;
  return index.replace(/^export class Database.*?^}/ms, () => code);
}

test.skipIf(!existsSync(MINIFLARE)).each(ciOrCampaign(VERSIONS.slice(0, 1), VERSIONS))(
  'the application migrates, serves, exports and restores with Drizzle $version',
  { timeout: 300_000 },
  async ({ version, orm, kit, entry }) => {
    const folder = join(project.folder, version);
    const modules = join(folder, 'node_modules');
    mkdirSync(modules, { recursive: true });
    for (const name of DEPENDENCIES) symlinkSync(join(OWN, name), join(modules, name));
    symlinkSync(join(orm, 'drizzle-orm'), join(modules, 'drizzle-orm'));
    // A linked package would import the drizzle-orm of this repository, so it is copied.
    for (const part of ['package.json', 'dist'])
      cpSync(join(ROOT, part), join(modules, 'quorlite', part), { recursive: true });
    let index = FILES['index.ts']!.replace('quorlite/drizzle', entry);
    if (orm !== OWN)
      index = index.replace(/1\.0: (.*)\nconst migration = .*/, '\nconst migration = $1;');
    writeFiles(folder, { ...FILES, 'index.ts': index, 'backed-up.ts': withBackups(index) });
    const [port] = await freePorts(1);
    const url = `http://localhost:${port}`;
    const bins = [kit, OWN, dirname(MINIFLARE)].map((path) => join(path, '.bin'));
    const env = {
      ...process.env,
      PATH: [...bins, process.env['PATH']].join(delimiter),
      HOME: folder,
      WRANGLER_SEND_METRICS: 'false',
      CLOUDFLARE_CF_FETCH_ENABLED: 'false',
    };
    async function shell(script: string): Promise<string> {
      const quorlite = `quorlite() { node ${join(ROOT, 'dist/node/quorlite.js')} "$@"; }`;
      const args = ['-ec', `${quorlite}\n${script.replaceAll('http://localhost:8787', url)}`];
      const result = promisify(execFile)('bash', args, { cwd: folder, env });
      return (await result.catch((error) => Promise.reject(new Error(error + error.stdout))))
        .stdout;
    }
    const [generate, secret, types, check] = commands('drizzle-kit generate').split('\n');
    // The types must not depend on .dev.vars, which a checkout lacks.
    const typeCheck = orm === OWN && isBuiltWithTypes() ? [types, check] : [];
    await shell([generate, ...typeCheck, secret].join('\n'));
    const token = readFileSync(join(folder, '.dev.vars'), 'utf8').trim().split('=')[1];

    let workerd: Miniflare | undefined;
    onTestFinished(() => workerd?.dispose());
    async function deploy(): Promise<void> {
      await shell('wrangler deploy --dry-run --outdir out');
      await workerd?.dispose();
      const out = join(folder, 'out');
      const parts = readdirSync(out).filter((name) => /\.(wasm|sql)$/.test(name));
      workerd = startMiniflare({
        port,
        compatibilityDate: '2026-04-01',
        bindings: { QUORLITE_LOG: 'error', QUORLITE_SECRET_API: token },
        modulesRoot: out,
        modules: [
          { type: 'ESModule', path: join(out, 'index.js') },
          ...parts.map((name) => ({
            type: name.endsWith('.sql') ? 'Text' : 'CompiledWasm',
            path: join(out, name),
          })),
        ],
        durableObjects: { QUORLITE: { className: 'Database', useSQLite: true } },
        resourcePersistencePath: join(folder, 'data'),
        r2Buckets: ['BACKUPS'],
      });
      await workerd!.ready;
    }
    async function addColumns(columns: string): Promise<void> {
      writeFiles(folder, { 'schema.ts': FILES['schema.ts']!.replace('});', `${columns} });`) });
      await shell(generate!);
    }

    await deploy();
    expect(await shell(commands('/notes -d'))).toBe('{"id":1,"text":"Buy milk"}');

    // The adapter and the object each apply one more migration, and neither repeats one of the other.
    const $client = patientClient(`${url}/db`, { token });
    onTestFinished(() => $client.close());
    const source = { migrationsFolder: join(folder, 'drizzle') };
    await addColumns('a: integer().default(1)');
    expect((await migrate({ $client }, source)).applied).toHaveLength(1);
    cpSync(join(folder, 'drizzle'), join(folder, 'previous'), { recursive: true });
    await addColumns('a: integer().notNull().default(1)');

    // The deployment has reached the Worker, but not the object. The old schema would accept this write.
    const halfDeployed = `import previous from './previous/migrations.js';
      ${index.replace('migrations = migrations', 'migrations = previous').replace('name: NAME', '$&, timeoutMs: 1500')}
      app.onError(({ code, outcome, cause }, c) => c.json([code ?? cause.code, outcome ?? cause.outcome]));`;
    writeFiles(folder, { 'index.ts': halfDeployed });
    await deploy();
    expect(await $client.queryValue('SELECT count(*) FROM __drizzle_migrations')).toBe(2);
    // On a busy machine, the timeout can pass while a request is in flight.
    await expect.poll(() => shell(commands('/notes -d'))).toBe('["NOT_READY","not-applied"]');

    writeFiles(folder, { 'index.ts': index });
    await deploy();
    expect(await (await fetch(`${url}/notes`)).json()).toEqual([{ id: 1, text: 'Buy milk', a: 1 }]);
    expect(await $client.queryValue('SELECT count(*) FROM __drizzle_migrations')).toBe(3);
    expect(await migrate({ $client }, source)).toEqual({ applied: [] });

    await shell(commands('quorlite export'));
    expect(readFileSync(join(folder, 'notes.db'), 'latin1')).toMatch(/^SQLite format 3.*Buy milk/s);
    expect((await fetch(`${url}/db/v1/export`)).status).toBe(401);

    const notes = async (): Promise<unknown> => (await fetch(`${url}/notes`)).json();
    const saved = await notes();
    const asAdmin = (script: string): Promise<string> =>
      shell(`export QUORLITE_TOKEN=${token}\n${script}`);
    await $client.execute('DELETE FROM notes');
    await asAdmin(commands('quorlite import'));
    expect(await notes()).toEqual(saved);

    writeFiles(folder, { 'index.ts': withBackups(index) });
    await deploy();
    await asAdmin(commands('backup verify'));
    expect(await asAdmin(commands('restore http'))).toContain(JSON.stringify(saved));

    const { cluster } = await $client.backups.verify();
    await workerd!.dispose();
    workerd = undefined;
    rmSync(join(folder, 'data', 'do'), { recursive: true });
    await deploy();
    expect((await fetch(`${url}/notes`)).ok).toBe(false);
    expect(await asAdmin(commands('OLD_ID').replace('OLD_ID', cluster))).toContain(cluster);
    expect(await notes()).toEqual(saved);
  },
);
