import type { Reloaded } from '../config/reloadable.ts';
import { amendError, type QuorliteError } from '../wire/error.ts';
import type { Command, Invocation } from './command.ts';
import { CONNECTION_FLAGS, targetOf } from './connection.ts';
import { openAsking } from './survey/ask.ts';

export const reloadCommand: Command = {
  name: 'reload',
  summary: 'Reload the configuration of running nodes',
  words: '[URL…]',
  maxWords: 100,
  flags: CONNECTION_FLAGS,
  details: `Each listed node rereads its own configuration file, as it does on SIGHUP. If a node rejects its file, it keeps its
current configuration, and the remaining nodes are not reloaded. The URL defaults to QUORLITE_URL, then to
http://127.0.0.1:4001.`,
  examples: [
    'quorlite config reload',
    'quorlite config reload http://10.0.0.1:4001 http://10.0.0.2:4001',
  ],
  run: reload,
};

async function reload(invocation: Invocation): Promise<undefined> {
  const { output, words } = invocation;
  const target = targetOf(invocation, words);
  const ask = await openAsking(target);
  for (const url of target.urls) {
    const response = await ask(url, '/v1/config/reload', 'POST').catch((error: QuorliteError) => {
      throw error.code === 'NO_QUORUM'
        ? error
        : amendError(error, { message: `${url} was not reloaded: ${error.message}` });
    });
    const { applied, needRestart } = JSON.parse(response) as Reloaded;
    const waiting =
      needRestart.length > 0 ? `; restart required for: ${needRestart.join(', ')}` : '';
    const text = `${url}: applied ${applied.join(', ') || 'no changes'}${waiting}`;
    output.line(output.json ? JSON.stringify({ url, applied, needRestart }) : text);
  }
}
