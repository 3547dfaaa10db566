/**
 * Checks every credential of one database against every route of another that has the same secret:
 * a second tenant, and a database that was deleted and created again. Runs on workerd.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ask, codeOf, liveStatus, SECRET, ticketOf } from '../../support/access.ts';
import { expectRefusedEverywhere, partOfRoutes } from '../../support/access-requests.ts';
import { ciOrCampaign } from '../../support/campaign.ts';
import { Provider } from '../../support/jwt-provider.ts';
import { patientClient } from '../../support/process-cluster.ts';
import { ROOT } from '../../support/source.ts';
import { callWorker, TENANT_ROUTES, tenantVariables } from '../../support/tenant-worker.ts';
import { bundleWorker, MISSING_WORKERD, WorkerdProcess } from '../../support/workerd-kit.ts';

function workerSource(jwt: object): string {
  const path = (name: string) => JSON.stringify(join(ROOT, `src/exports/${name}.ts`));
  return `${TENANT_ROUTES}
    import { QuorliteNode as Base } from 'quorlite/worker';
    import { jwks } from ${path('jwt')};
    import { enableLibsql } from ${path('libsql')};
    import { enableRqlite } from ${path('rqlite')};
    enableLibsql();
    enableRqlite();
    export class QuorliteNode extends Base {
      configure(id) {
        return { ...super.configure(id), jwt: jwks({ ...${JSON.stringify(jwt)}, rights: ['observe', 'write'] }) };
      }
    }`;
}

describe.skipIf(MISSING_WORKERD)(`tenants ${MISSING_WORKERD}`, { timeout: 120_000 }, () => {
  const provider = new Provider();
  let worker: WorkerdProcess;

  beforeAll(async () => {
    worker = await WorkerdProcess.create({ variables: tenantVariables });
    const entry = join(worker.folder, 'entry.js');
    writeFileSync(entry, workerSource(await provider.listen()));
    await bundleWorker(worker.folder, { entry });
    await worker.start();
  });
  afterAll(async () => {
    provider.close();
    await worker?.destroy();
  });

  async function create(name: string = crypto.randomUUID()) {
    const issued = await callWorker(worker.url, 'login', name);
    return { name, issued, url: `${worker.url}/db/${name}` };
  }
  type Tenant = Awaited<ReturnType<typeof create>>;

  async function stored({ url }: Tenant): Promise<string> {
    const response = await ask(url, SECRET, '/v1/tokens', { name: 'app', rights: ['admin'] });
    return (await response.json()).token;
  }

  function jwtFor(databases: string[] | undefined, claims: object = {}): string {
    return provider.issue({ quorlite: { rights: ['write'], databases }, ...claims });
  }

  const CREDENTIALS: { readonly [kind: string]: (tenant: Tenant) => Promise<string> } = {
    'an issued token': async ({ issued }) => issued,
    'a stored token': stored,
    'the ticket of an issued token': ({ url, issued }) => ticketOf(url, issued),
    'the ticket of a stored token': async (tenant) => ticketOf(tenant.url, await stored(tenant)),
    "the ticket of a provider's JWT": ({ url }) => ticketOf(url, jwtFor(['*'])),
    'the ticket of the secret': ({ url }) => ticketOf(url, SECRET),
  };

  describe.each(['another tenant', 'a recreated database'])('%s', (relation) => {
    async function otherThan({ name }: Tenant): Promise<Tenant> {
      if (relation === 'another tenant') return create();
      await callWorker(worker.url, 'drop', name);
      return create(name);
    }

    async function expectValid({ url }: Tenant, token: string): Promise<void> {
      if (token.startsWith('qls_')) expect(await liveStatus(url, token)).toBe(200);
      else expect((await ask(url, token, '/v1/whoami')).status).toBe(200);
    }

    test.each(Object.entries(CREDENTIALS))('refuses %s', async (kind, credentialOf) => {
      const own = await create();
      const token = await credentialOf(own);
      await expectValid(own, token);
      const other = await otherThan(own);
      await expectValid(other, await credentialOf(other));
      const db = patientClient(other.url, { token });
      expect(await codeOf(db.query('SELECT 1'))).toBe('UNAUTHENTICATED');
      await db.close();
      const kinds = Object.keys(CREDENTIALS);
      const routes = partOfRoutes(kinds.indexOf(kind), ciOrCampaign(kinds.length, 1));
      await expectRefusedEverywhere(other.url, token, routes);
    });

    test('continues no transaction or libSQL stream, even for the same user', async () => {
      const post = async ({ url, issued }: Tenant, path: string, body: object) =>
        (await ask(url, issued, path, body)).json();
      const begin = async (tenant: Tenant) => {
        const requests = [{ type: 'execute', stmt: { sql: 'BEGIN' } }];
        const { baton } = await post(tenant, '/v3/pipeline', { requests });
        const { id } = await post(tenant, '/v1/transactions', { mode: 'readonly' });
        return { baton, id };
      };
      const own = await create();
      const foreign = await begin(own);
      const other = await otherThan(own);
      const codesOf = async ({ baton, id }: typeof foreign) => [
        (await post(other, '/v3/pipeline', { baton, requests: [] })).code,
        (await post(other, `/v1/transactions/${id}/execute`, { sql: 'SELECT 1' })).code,
      ];
      const local = await begin(other);
      expect(await codesOf(foreign)).toEqual(['STREAM_EXPIRED', 'TRANSACTION_ENDED']);
      expect(await codesOf(local)).toEqual([undefined, undefined]);
    });
  });

  test("a provider's JWT opens only the databases that it lists, and no later one", async () => {
    const tenants = [await create('team-a'), await create('main')];
    const statusesOf = (token: string) =>
      Promise.all(
        tenants.map(
          async ({ url }) => (await ask(url, token, '/v1/query', { sql: 'SELECT 1' })).status,
        ),
      );
    expect(await statusesOf(jwtFor(undefined))).toEqual([401, 401]);
    expect(await statusesOf(jwtFor(['team-a']))).toEqual([200, 401]);
    expect(await statusesOf(jwtFor(['team-*']))).toEqual([200, 401]);
    expect(await statusesOf(jwtFor(['*']))).toEqual([200, 200]);
    const iat = Date.now() / 1000 - 600;
    expect(await statusesOf(jwtFor(['team-a'], { iat }))).toEqual([401, 401]);
  });

  test('a protected database cannot be deleted, even by the request that starts it', async () => {
    const { name, url, issued } = await create();
    const statusOf = async (token: string, route: string) => (await ask(url, token, route)).status;
    expect(await statusOf(SECRET, 'PUT /v1/databases/main/protection')).toBe(200);
    await worker.kill();
    await worker.start();
    expect((await ask(worker.url, null, `POST /drop/${name}`)).ok).toBe(false);
    expect(await statusOf(issued, '/v1/whoami')).toBe(200);
    expect(await statusOf(SECRET, 'DELETE /v1/databases/main/protection')).toBe(200);
    await callWorker(worker.url, 'drop', name);
  });

  test('tokens and tickets stay valid when their database restarts', async () => {
    const { url, issued } = await create();
    const ticket = await ticketOf(url, issued);
    await worker.kill();
    await worker.start();
    expect(await liveStatus(url, ticket)).toBe(200);
    expect((await ask(url, issued, '/v1/whoami')).status).toBe(200);
  });
});
