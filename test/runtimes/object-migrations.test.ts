/** The shapes that a class's `migrations` accepts and refuses, and what `doctor` advises for a Worker. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { Finding } from '../../src/tools/cli/doctor/finding.ts';
import { runHere } from '../support/cli.ts';
import { MISSING_WORKERD, WorkerdProcess } from '../support/workerd-kit.ts';

const LIST = "[{ id: 1, name: 't', sql: 'CREATE TABLE t (v)' }]";
const NAMED = "{ '20260131120000_t': 'CREATE TABLE t (v)' }";
const FILES = `[{ name: '0001_t.sql', sql: 'CREATE TABLE t (v CHECK (v <> "none"))' }]`;
const ACCEPTED = [
  `migrations = ${LIST}`,
  `migrations = { migrations: ${NAMED}, migrationsTable: 'own' }`,
  `migrations = ${FILES}`,
  `migrations = { migrations: ${FILES}, migrationsTable: 'own' }`,
  `get migrations() { return ${LIST} }`,
];
const REFUSED = [
  'migrations = undefined',
  'migrations = {}',
  "migrations = './migrations'",
  `migrations = Promise.resolve(${LIST})`,
  `migrations = ${NAMED}`,
  `migrations = { default: { migrations: ${NAMED} } }`,
  'migrations = { migrations: [] }',
  `migrations = { migrations: new Map(Object.entries(${NAMED})) }`,
  "migrations = { journal: { entries: [{ idx: 0, when: 1, tag: 't' }] }, migrations: {} }",
  `migrations() { return ${LIST} }`,
];
const MISTAKEN = "migrations = ['CREATE TABLE t (v)']";
const REBUILD = `'CREATE TABLE t (v); CREATE TRIGGER NAME AFTER DELETE ON t BEGIN SELECT 1; END; DROP TABLE t; CREATE TABLE t (v)'`;
const REBUILDS = {
  of_list: `migrations = [{ id: 1, name: 't', sql: ${REBUILD.replace('NAME', 'of_list')} }]`,
  of_file: `migrations = [{ name: '1.sql', sql: ${REBUILD.replace('NAME', 'of_file')} }]`,
};
const OF_OBSERVERS = [`migrations = ${LIST} /* observer */`, 'sharing = { version: 1 }'];
const MEMBERS = [...ACCEPTED, ...REFUSED, MISTAKEN, ...OF_OBSERVERS, ...Object.values(REBUILDS)];
const baseOf = (member: string): string =>
  OF_OBSERVERS.includes(member) ? 'QuorliteObserver' : 'Base';

/** The object `N` gets the class with the member `N`. */
const ENTRY = `import { connect, createWorker, QuorliteNode as Base, QuorliteObserver } from 'quorlite/worker';
  const classes = [${MEMBERS.map((member) => `class extends ${baseOf(member)} { ${member} }`)}];
  export class QuorliteNode {
    constructor(ctx, env) { this.node = new (classes[ctx.id.name] ?? Base)(ctx, env); }
    fetch(request) { return this.node.fetch(request); }
  }
  export default {
    async fetch(request, env) {
      if (request.url.endsWith('/livez')) return new Response('ok');
      const name = new URL(request.url).searchParams.get('name');
      if (name === null) return createWorker().fetch(request, env);
      const db = connect(env.QUORLITE, { name });
      const result = await db.query('SELECT * FROM t').catch(({ code, message }) => ({ code, message }));
      await db.close();
      return Response.json(result);
    },
  };`;

describe.skipIf(MISSING_WORKERD)(`workerd ${MISSING_WORKERD}`, () => {
  let folder = '';
  let worker: WorkerdProcess;
  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), 'quorlite-shapes-'));
    const entry = join(folder, 'index.js');
    writeFileSync(entry, ENTRY);
    worker = await WorkerdProcess.create({ entry, strict: false });
    await worker.start();
  });
  afterAll(async () => {
    await worker?.destroy();
    rmSync(folder, { recursive: true });
  });

  async function query(member: string): Promise<unknown> {
    return (await worker.get(`/?name=${MEMBERS.indexOf(member)}`)).json();
  }

  test.each(ACCEPTED)('%s is applied', async (member) => {
    expect(await query(member)).toEqual([]);
  });

  test.each(Object.entries(REBUILDS))('the dropped trigger %s is logged', async (name, member) => {
    expect(await query(member)).toEqual([]);
    await expect.poll(() => worker.output).toContain(`${name} on t`);
  });

  test.each(REFUSED)('%s is refused', async (member) => {
    expect(await query(member)).toEqual({
      code: 'CONFIG_INVALID',
      message: expect.stringContaining('the migrations of this Durable Object class are invalid'),
    });
  });

  test.each(OF_OBSERVERS)('an observer refuses %s', async (member) => {
    expect(await query(member)).toEqual({
      code: 'CONFIG_INVALID',
      message: expect.stringContaining(`an observer cannot apply ${member.split(' ')[0]}`),
    });
  });

  test('a mistake within a list counts as a failed migration', async () => {
    expect(await query(MISTAKEN)).toEqual({
      code: 'CONFIG_INVALID',
      message: expect.stringContaining('until its migrations succeed'),
    });
  });

  test('doctor waits for the object that it wakes, and gives no advice for servers', {
    timeout: 120_000,
  }, async () => {
    const { stdout } = await runHere(['doctor', worker.url, '--json']);
    const checks: Finding[] = JSON.parse(stdout).checks;
    expect(checks.find(({ name }) => name === 'backups')?.fix).toContain('backups({ bucket, to })');
    expect(stdout).not.toMatch(/quorlite serve|--config/);
  });
});
