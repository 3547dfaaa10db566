/** What Prisma asks of a driver adapter. Its own package for that is not needed: it goes by shapes and names. */

/** Prisma's numbers for the types of columns. */
export const TYPE = {
  int32: 0,
  int64: 1,
  float: 2,
  double: 3,
  numeric: 4,
  boolean: 5,
  text: 7,
  date: 8,
  time: 9,
  dateTime: 10,
  json: 11,
  bytes: 13,
  number: 128,
} as const;
/** One of them. */
export type ColumnType = (typeof TYPE)[keyof typeof TYPE];

/** A statement of Prisma. */
export interface PrismaQuery {
  readonly sql: string;
  readonly args: readonly unknown[];
  readonly argTypes: readonly { readonly scalarType: string }[];
}

/** Its rows. */
export interface PrismaRows {
  columnNames: string[];
  columnTypes: ColumnType[];
  rows: unknown[][];
}

/** What a connection and a transaction share. */
export interface PrismaQueryable {
  readonly provider: 'sqlite';
  readonly adapterName: string;
  queryRaw(query: PrismaQuery): Promise<PrismaRows>;
  executeRaw(query: PrismaQuery): Promise<number>;
}

/** A transaction. With `usePhantomQuery` Prisma sends no COMMIT as text. */
export interface PrismaTransaction extends PrismaQueryable {
  readonly options: { usePhantomQuery: true };
  commit(): Promise<void>;
  rollback(): Promise<void>;
  createSavepoint(name: string): Promise<void>;
  rollbackToSavepoint(name: string): Promise<void>;
  releaseSavepoint(name: string): Promise<void>;
}

/** A connected driver adapter. Only Prisma calls its methods. */
export interface PrismaConnection extends PrismaQueryable {
  executeScript(script: string): Promise<void>;
  startTransaction(isolationLevel?: string): Promise<PrismaTransaction>;
  dispose(): Promise<void>;
}
