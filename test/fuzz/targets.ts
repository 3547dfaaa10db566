/** All targets of the fuzzer; `scripts/fuzz-supervisor.mjs` runs this file in a thread. */
import { serve } from './harness/serve.ts';
import { BACKUPS } from './targets/backups.ts';
import { CLIENT_ANSWERS } from './targets/client-answers.ts';
import { CONFIG } from './targets/config.ts';
import { CONNECTIONS } from './targets/connections.ts';
import { HTTP } from './targets/http.ts';
import { IMPORT_SQLITE } from './targets/import-sqlite.ts';
import { IMPORT_TEXT } from './targets/import-text.ts';
import { PEERS } from './targets/peers.ts';
import { PROTOCOLS } from './targets/protocols.ts';
import { PROXY } from './targets/proxy.ts';
import { ROUTES } from './targets/routes.ts';
import { ROWS } from './targets/rows.ts';
import { RTC } from './targets/rtc.ts';
import { S3 } from './targets/s3.ts';
import { SQL_TEXT } from './targets/sql-text.ts';
import { STAGING } from './targets/staging.ts';
import { STATE_MACHINE } from './targets/state-machine.ts';
import { STORAGE } from './targets/storage.ts';
import { STREAM } from './targets/stream.ts';
import { VOLATILE } from './targets/volatile.ts';
import { WIRE } from './targets/wire.ts';

serve([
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
]);
