/** `quorlite/node-sqlite`: the API of `node:sqlite` on a replicated database. */
import { backup } from '../drivers/node-sqlite/backup.ts';
import { constants } from '../drivers/node-sqlite/constants.ts';
import { DatabaseSync } from '../drivers/node-sqlite/database.ts';
import { Session } from '../drivers/node-sqlite/session.ts';
import { StatementSync } from '../drivers/node-sqlite/statement.ts';

export type {
  BackupProgress as BackupProgressInfo,
  ColumnDefinition as StatementColumnMetadata,
} from '../drivers/common/types.ts';
export type { BackupOptions } from '../drivers/node-sqlite/backup.ts';
export type {
  ApplyChangesetOptions,
  DatabaseSyncOptions,
  SQLTagStore,
} from '../drivers/node-sqlite/database.ts';
export type {
  PrepareOptions,
  StatementResultingChanges,
} from '../drivers/node-sqlite/statement.ts';
export type {
  AggregateOptions,
  DatabaseLimits,
  FunctionOptions,
  SQLInputValue,
  SQLOutputValue,
} from '../drivers/node-sqlite/types.ts';

/** The default export, which has the same members as the module. */
const sqlite: {
  Database: typeof DatabaseSync;
  Statement: typeof StatementSync;
  DatabaseSync: typeof DatabaseSync;
  StatementSync: typeof StatementSync;
  Session: typeof Session;
  constants: typeof constants;
  backup: typeof backup;
} = {
  Database: DatabaseSync,
  Statement: StatementSync,
  DatabaseSync,
  StatementSync,
  Session,
  constants,
  backup,
};

export {
  backup,
  constants,
  DatabaseSync as Database,
  DatabaseSync,
  Session,
  StatementSync as Statement,
  StatementSync,
  sqlite as default,
};
