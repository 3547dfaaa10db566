/** `quorlite/client`: the remote client, without the database engine. */

export { type ConnectOptions, connect } from '../client/remote/connect.ts';
export * from './shared-client.ts';
