/** What `import … from 'quorlite/client'` gives in a Worker. */

export { type ConnectOptions, connect } from '../client/remote/lean-connect.ts';
export * from './shared-client.ts';
