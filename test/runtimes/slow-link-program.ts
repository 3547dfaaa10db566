/** The client's side of `slow-link.long.test.ts`. It runs on every runtime. */
import type { Client } from '../../src/client/contract.ts';
import { connect } from '../../src/runtime/connect.ts';

export const VALUE_BYTES = 400_000;

/** Writes and reads a large value. Returns what went wrong. */
export async function transfer(
  url: string,
  isRandom: boolean,
  open: (url: string, options: { followLeader: boolean }) => Client = connect,
): Promise<string[]> {
  const value = new Uint8Array(VALUE_BYTES);
  for (let at = 0; at < value.length; at++) value[at] = isRandom ? Math.random() * 256 : at % 7;
  const db = open(url, { followLeader: false });
  const problems: string[] = [];
  async function overtaken<T>(what: string, large: Promise<T>): Promise<T> {
    const small = db.query('SELECT 1').then(() => 'small');
    if ((await Promise.race([large, small])) !== 'small' && isRandom)
      problems.push(`a small read waited for the ${what}`);
    await small;
    return large;
  }
  try {
    await db.execute('CREATE TABLE IF NOT EXISTS t (v)', [], { timeoutMs: 60_000 });
    const written = await overtaken('write', db.execute('INSERT INTO t VALUES (?)', [value]));
    const reading = db.queryValue('SELECT v FROM t WHERE rowid = ?', [written.lastInsertRowid]);
    const read = (await overtaken('read', reading)) as Uint8Array;
    if (!value.every((byte, at) => byte === read[at])) problems.push('the value differs');
  } catch (error) {
    problems.push(String(error));
  }
  await db.close();
  return problems;
}
