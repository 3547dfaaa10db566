/** Names a state of a database. A log index or a database id has a meaning only together with its cluster. */
import { type DatabaseId, MAIN_ID } from './databases.ts';
import type { LogIndex } from './entry.ts';

/** The state of a database after a log entry. */
export interface Position {
  /** The cluster's id, which the public API calls `history`. A recovery or a restore into a data directory changes it. */
  readonly cluster: string;
  readonly database: DatabaseId;
  readonly index: LogIndex;
}

/** Identifies a database among all clusters. Only positions of the same origin can be compared. */
export type Origin = Omit<Position, 'index'>;

export function isSameOrigin(one: Origin | undefined, other: Origin): boolean {
  return one?.cluster === other.cluster && one.database === other.database;
}

/** An origin as it is stored and sent: the cluster id, followed by `/` and the database's id unless it is `main`. */
export function originOf(cluster: string, database: DatabaseId = MAIN_ID): string {
  return database === MAIN_ID || cluster === '' ? cluster : `${cluster}/${database}`;
}

export function parseOrigin(origin: string): Origin {
  const [cluster = '', database = MAIN_ID] = origin.split('/');
  return { cluster, database: Number(database) };
}
