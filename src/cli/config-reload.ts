/** `quorlite config reload`: lets running nodes read their configuration again, one after the other. */
import type { Reloaded } from '../config/reloadable.ts';
import { amendError, type QuorliteError } from '../wire/error.ts';
import type { Command, Invocation } from './command.ts';
import { CONNECTION_FLAGS, targetOf } from './connection.ts';
import { openAsking } from './survey/ask.ts';

/** `quorlite config reload`. */
export const reloadCommand: Command = {
  name: 'reload',
  summary: 'let running nodes read their configuration again',
  words: '[URL…]',
  maxWords: 100,
  flags: CONNECTION_FLAGS,
  details: `Each node that is named reads its own file, as after SIGHUP. One that refuses it goes on as before, and those
behind it are not asked.`,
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
    const answer = await ask(url, '/v1/config/reload', 'POST').catch((error: QuorliteError) => {
      throw error.code === 'NO_QUORUM'
        ? error
        : amendError(error, { message: `${url} changed nothing: ${error.message}` });
    });
    const { applied, needRestart } = JSON.parse(answer) as Reloaded;
    const waiting =
      needRestart.length > 0 ? `; only with a restart: ${needRestart.join(', ')}` : '';
    const text = `${url}: applied ${applied.join(', ') || 'nothing new'}${waiting}`;
    output.line(output.json ? JSON.stringify({ url, applied, needRestart }) : text);
  }
}
