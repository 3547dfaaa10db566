/** `quorlite dev --tls auto`: where its secret and `ca.pem` are kept, so that the fingerprint stays from one start to the next. */
import { randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { readSecret } from '../../runtime/servers/config.ts';
import { deriveAuthority } from '../../runtime/tls/authority.ts';

/** What the nodes and their users need. */
export interface DevTls {
  /** For `quorlite serve`. */
  readonly args: readonly string[];
  readonly fingerprint: string;
  readonly caFile: string;
}

/** Makes the files that are missing. */
export async function prepareTls(dataDir: string): Promise<DevTls> {
  const [secretFile, caFile] = [join(dataDir, 'secret-raft'), join(dataDir, 'ca.pem')];
  mkdirSync(dataDir, { recursive: true });
  if (!existsSync(secretFile)) {
    writeFileSync(secretFile, randomBytes(24).toString('base64url'), { mode: 0o600 });
  }
  const secret = `file:${secretFile}`;
  const { certificate, fingerprint } = await deriveAuthority(readSecret(secret, 'secretRaft'));
  writeFileSync(caFile, certificate);
  return { args: ['--tls', 'auto', '--secret-raft', secret], fingerprint, caFile };
}
