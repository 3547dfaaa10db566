/** The minimum Node.js version check. */
import { QuorliteError } from '../../util/error.ts';

/** Must match `engines` in package.json. */
const NODE_MIN = [20, 19] as const;

/** Throws `NOT_SUPPORTED` on an old Node.js, before a missing feature causes an obscure failure. */
export function requireNode(version: string = process.versions.node): void {
  const [major = 0, minor = 0] = version.split('.').map(Number);
  if (major > NODE_MIN[0] || (major === NODE_MIN[0] && minor >= NODE_MIN[1])) return;
  throw new QuorliteError('NOT_SUPPORTED', `Node.js ${version} is too old`, {
    hint: `install Node.js ${NODE_MIN.join('.')} or later; 22 and later get security fixes`,
  });
}
