/** `quorlite dev --tls auto`: stores the secret, so that the fingerprint survives restarts. */
import { randomBytes } from 'node:crypto';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { readSecret } from '../../../runtime/servers/config.ts';
import { createDirectories, inheritOwner } from '../../../runtime/servers/file-owner.ts';
import { deriveAuthority } from '../../../runtime/tls/authority.ts';

export interface DevTls {
  readonly args: readonly string[];
  readonly fingerprint: string;
  readonly caFile: string;
}

/** Creates the secret if it is missing, and writes `ca.pem`. */
export async function prepareTls(dataDir: string): Promise<DevTls> {
  const [secretFile, caFile] = [join(dataDir, 'secret-raft'), join(dataDir, 'ca.pem')];
  createDirectories(dataDir);
  if (!existsSync(secretFile)) {
    writeFileSync(secretFile, randomBytes(24).toString('base64url'), { mode: 0o600 });
    inheritOwner(secretFile);
  }
  const secret = `file:${secretFile}`;
  const { certificate, fingerprint } = await deriveAuthority(readSecret(secret, 'secretRaft'));
  writeFileSync(caFile, certificate);
  inheritOwner(caFile);
  return { args: ['--tls', 'auto', '--secret-raft', secret], fingerprint, caFile };
}
