/**
 * Deno's permissions. In a terminal, a call that lacks one does not throw: it blocks the whole process at a prompt. So
 * the permission is queried before the call. Other runtimes allow everything.
 */
import { QuorliteError } from './error.ts';

/** For each permission, its flag and the field that narrows a query. */
const PERMISSIONS = {
  env: ['-E', 'variable'],
  net: ['-N', 'host'],
  read: ['-R', 'path'],
  run: ['--allow-run', 'command'],
  sys: ['-S', 'kind'],
  write: ['-W', 'path'],
} as const;

type Permission = keyof typeof PERMISSIONS;

interface DenoGlobal {
  readonly Deno?: { readonly permissions?: { querySync?(what: object): { state: string } } };
}

/** Never prompts. Without `target`, it asks for the unrestricted permission. */
export function isPermitted(name: Permission, target?: string): boolean {
  const permissions = (globalThis as DenoGlobal).Deno?.permissions;
  const answer = permissions?.querySync?.({ name, [PERMISSIONS[name][1]]: target });
  return answer === undefined || answer.state === 'granted';
}

/** Throws `CONFIG_INVALID` with the flag to add. */
export function requirePermission(name: Permission, target?: string): void {
  if (isPermitted(name, target)) return;
  const [flag] = PERMISSIONS[name];
  const what = target === undefined ? `${name} access` : `${name} access to ${target}`;
  const add = target === undefined ? flag : `${flag}=${target}`;
  // The flag is in the message, because logs and status reports omit hints.
  throw new QuorliteError('CONFIG_INVALID', `Deno does not allow ${what}: run it with ${add}`);
}

/** Requires the permission to connect to `url`. An invalid URL is left to the connection attempt. */
export function requireNetPermission(url: string): void {
  if (!('Deno' in globalThis) || !URL.canParse(url)) return;
  const { protocol, hostname, port } = new URL(url);
  if (hostname !== '')
    requirePermission('net', `${hostname}:${port || (protocol.endsWith('s:') ? 443 : 80)}`);
}
