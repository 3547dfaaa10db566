/** Lets a command of the CLI use the data directory of a driver's node, as a further process of the application would. */
import type { Client } from '../../../../client/contract.ts';
import { hasBeenShared } from '../../../../runtime/servers/shared-directory.ts';
import { QuorliteError } from '../../../../util/error.ts';
import type { Environment } from '../../names.ts';
import { readSettings } from '../settings.ts';
import { Hosts } from './hosts.ts';

/** `body` gets a client of `main`. Throws `NOT_FOUND` rather than create a directory. */
export async function withDirectory(
  dataDir: string,
  env: Environment,
  body: (client: Client) => Promise<void>,
): Promise<void> {
  if (!hasBeenShared(dataDir)) {
    throw new QuorliteError('NOT_FOUND', `no drop-in driver has run a node in ${dataDir}`, {
      hint: 'check the directory and its permissions; for another node, pass its URL instead',
    });
  }
  const own = { QUORLITE_URL: '', QUORLITE_DATA_DIR: dataDir };
  const hosts = new Hosts({ ...readSettings({ ...env, ...own }, process.cwd()), isCommand: true });
  try {
    await body((await hosts.current()).client);
  } finally {
    await hosts.close();
  }
}
