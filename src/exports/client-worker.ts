/** `quorlite/client` in a Cloudflare Worker: the remote client without the import code. */

export { type ConnectOptions, connect } from '../client/remote/worker-connect.ts';
export * from './shared-client.ts';
