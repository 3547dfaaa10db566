/** `quorlite/client/sql`: a small SQL-only client over HTTP. */

export {
  connectSql,
  type SqlClient,
  type SqlClientOptions,
} from '../client/remote/sql-client.ts';
export * from './shared-client.ts';
