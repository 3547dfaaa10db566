/** The minimum Node.js version check. */
import { QuorliteError } from '../../util/error.ts';

/** Must match `engines` in package.json. */
const NODE_MIN = 26;

/**
 * Throws `NOT_SUPPORTED` on an old Node.js, before a missing feature causes an obscure failure. Deno and Bun pass, whichever
 * version of Node.js they report.
 */
export function requireNode(versions: Partial<NodeJS.ProcessVersions> = process.versions): void {
  const { node = '', deno, bun } = versions;
  if (deno !== undefined || bun !== undefined || Number.parseInt(node, 10) >= NODE_MIN) return;
  throw new QuorliteError('NOT_SUPPORTED', `Node.js ${node} is too old`, {
    hint: `install Node.js ${NODE_MIN} or later`,
  });
}
