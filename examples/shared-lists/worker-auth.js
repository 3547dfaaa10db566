/**
 * Returns the id of the request's user, or null. Replace this with your own sign-in.
 *
 * It believes any name, so it must never work when deployed. Only `npm run worker` sets TEST_USERS, and a deployed
 * Worker is not reached under a loopback name.
 */
export async function signedInUser(request, env) {
  const { hostname, searchParams } = new URL(request.url);
  const isLocalTest = env.TEST_USERS === 'on' && ['127.0.0.1', 'localhost'].includes(hostname);
  return isLocalTest ? searchParams.get('user') : null;
}
