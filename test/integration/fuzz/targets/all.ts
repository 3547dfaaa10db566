/** All targets of the fuzzer. */
import type { Target } from '../harness/target.ts';
import { BACKUPS } from './backups.ts';
import { CLIENT_ANSWERS } from './client-answers.ts';
import { CONFIG } from './config.ts';
import { CONNECTIONS } from './connections.ts';
import { HTTP } from './http.ts';
import { IMPORT_SQLITE } from './import-sqlite.ts';
import { IMPORT_TEXT } from './import-text.ts';
import { PAGE_COMMITS } from './page-commits.ts';
import { PEERS } from './peers.ts';
import { PROTOCOLS } from './protocols.ts';
import { PROXY } from './proxy.ts';
import { ROUTES } from './routes.ts';
import { ROWS } from './rows.ts';
import { RTC } from './rtc.ts';
import { S3 } from './s3.ts';
import { SQL_TEXT } from './sql-text.ts';
import { STAGING } from './staging.ts';
import { STATE_MACHINE } from './state-machine.ts';
import { STORAGE } from './storage.ts';
import { STREAM } from './stream.ts';
import { VOLATILE } from './volatile.ts';
import { WIRE } from './wire.ts';

export const TARGETS: readonly Target[] = [
  ...WIRE,
  ...PEERS,
  ...STREAM,
  ...CONNECTIONS,
  ...RTC,
  ...CLIENT_ANSWERS,
  ...STORAGE,
  ...ROWS,
  ...STATE_MACHINE,
  ...STAGING,
  ...PAGE_COMMITS,
  ...VOLATILE,
  ...HTTP,
  ...ROUTES,
  ...PROTOCOLS,
  ...PROXY,
  ...BACKUPS,
  ...S3,
  ...SQL_TEXT,
  ...IMPORT_TEXT,
  ...IMPORT_SQLITE,
  ...CONFIG,
];
