/**
 * `quorlite/client` on Node.js, Deno and Bun: the remote client, with TLS options and file access.
 */

export type { ConnectOptions } from '../runtime/connect.ts';
export { connect } from '../runtime/servers/connect.ts';
export * from './shared-client.ts';
