/** Builds the Go programs that tests run. Their modules are downloaded when first needed. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { works } from './small-disk.ts';

/** Whether tests that need Go are skipped; never in CI. */
export const NO_GO: boolean = !process.env['CI'] && !works('go', ['version']);

/** Builds the module in `source` into the directory `target`, and returns the program's path. */
export async function buildGo(source: string, target: string): Promise<string> {
  const program = join(target, 'program');
  const env = { ...process.env, CGO_ENABLED: '0' };
  await promisify(execFile)('go', ['build', '-buildvcs=false', '-o', program], {
    cwd: source,
    env,
  });
  return program;
}
