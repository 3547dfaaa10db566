/** A Worker with one database per tenant. */
import { expect } from 'vitest';
import { ask, SECRET } from './access.ts';

/**
 * `/db/NAME/…` reaches a database, `/login/NAME` issues its token, and `/drop/NAME` deletes it.
 * The source needs an export of the object class.
 */
export const TENANT_ROUTES: string = `
    import { deleteDatabase, forwardToDatabase, issueToken } from 'quorlite/worker';
    export default {
      async fetch(request, { QUORLITE, QUORLITE_SECRET_API: secret }) {
        const [, route, name] = new URL(request.url).pathname.split('/');
        if (route === 'db') return forwardToDatabase(QUORLITE, name, request, { basePath: '/db/' + name });
        if (route === 'login') return new Response(await issueToken(QUORLITE, name, { secret, user: 'user', rights: ['observe', 'write'] }));
        if (route === 'drop') await deleteDatabase(QUORLITE, name, { token: secret });
        return new Response('');
      },
    };`;

export function tenantVariables(): { readonly [name: string]: string } {
  return { QUORLITE_SECRET_API: SECRET };
}

export async function callWorker(
  url: string,
  route: 'login' | 'drop',
  name: string,
): Promise<string> {
  const response = await ask(url, null, `POST /${route}/${name}`);
  expect(response.status).toBe(200);
  return response.text();
}
