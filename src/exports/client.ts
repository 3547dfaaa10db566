/** `quorlite/client`: the remote client, without the database engine. */

export { type ConnectOptions, connect } from '../runtime/connect.ts';
export * from './shared-client.ts';
