/** The version of Deno that Deno Deploy documents. It is older than the one that Quorlite requires for files. */
import { join } from 'node:path';
import { ROOT } from './source.ts';

export const DEPLOY_DENO: string = join(
  ROOT,
  `test/compat/edge/node_modules/@deno/linux-${process.arch}-glibc/deno`,
);

/** Why its tests are skipped, or ''. */
export const NO_DEPLOY_DENO: string = process.platform === 'linux' ? '' : '(needs Linux)';
