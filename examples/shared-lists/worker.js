import { forwardToDatabase, issueToken, QuorliteNode } from 'quorlite/worker';
import { migrations, sharing } from './sharing.js';
import { signedInUser } from './worker-auth.js';

// One Durable Object of this class holds the lists of all users.
export class Lists extends QuorliteNode {
  migrations = migrations;
  sharing = sharing;
}

export default {
  async fetch(request, env) {
    const { pathname } = new URL(request.url);
    if (pathname.startsWith('/db/')) return forwardToDatabase(env.QUORLITE, 'lists', request, { basePath: '/db' });
    if (pathname !== '/token' || request.method !== 'POST') return new Response('Not found', { status: 404 });

    const user = await signedInUser(request, env);
    if (!user) return new Response('Sign in first', { status: 401 });
    const options = { secret: env.QUORLITE_SECRET_API, user, rights: ['sync'] };
    return Response.json({ token: await issueToken(env.QUORLITE, 'lists', options) });
  },
};
