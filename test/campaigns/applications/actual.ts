/**
 * Actual's sync server, on `better-sqlite3`. A record is a sync message of one of two budgets. Each budget has its own
 * file, whose tables the server creates if the file does not exist.
 */
import { randomBytes } from 'node:crypto';
import { type Application, dataOf, type Environment, PASSWORD, request } from './application.ts';

const BUDGETS = ['budget-a', 'budget-b'];
const SINCE = '1970-01-01T00:00:00.000Z-0000-0000000000000000';

/** A length-delimited field of Protocol Buffers, shorter than 128 bytes. */
function field(number: number, content: string | Buffer): Buffer {
  const bytes = Buffer.from(content);
  return Buffer.concat([Buffer.of((number << 3) | 2, bytes.length), bytes]);
}

function budgetOf(title: string): string {
  return BUDGETS[title.charCodeAt(title.length - 1) % BUDGETS.length]!;
}

async function tokenOf(url: string, path: string): Promise<Environment> {
  const response = request(
    `${url}/account/${path}`,
    {},
    { loginMethod: 'password', password: PASSWORD },
  );
  return { 'x-actual-token': (await dataOf<{ token: string }>(response)).token };
}

export const actual: Application = {
  name: 'actual',
  databases: 'server-files/*.sqlite,user-files/*.sqlite',
  start: ['node_modules/@actual-app/sync-server/build/bin/actual-server.js'],
  // It opens no database, so a member must have started without one.
  readyPath: '/health',
  // A sync reads and then writes in a deferred transaction, and is not retried after SQLITE_BUSY.
  sharing: { QUORLITE_BEGIN: 'immediate' },
  environment: (directory, [port]) => ({
    ACTUAL_DATA_DIR: directory,
    ACTUAL_HOSTNAME: '127.0.0.1',
    ACTUAL_PORT: String(port),
  }),
  async setUp(url) {
    const token = await tokenOf(url, 'bootstrap');
    for (const budget of BUDGETS) {
      const headers = {
        ...token,
        'content-type': 'application/encrypted-file',
        'x-actual-name': budget,
        'x-actual-file-id': budget,
        'x-actual-format': '2',
      };
      await request(`${url}/sync/upload-user-file`, headers, Buffer.from(budget));
    }
  },
  async logIn(url) {
    const token = await tokenOf(url, 'login');
    const files = await dataOf<{ fileId: string; groupId: string }[]>(
      request(`${url}/sync/list-user-files`, token),
    );
    /** Sends messages, and returns the titles that the budget had before. */
    async function sync(budget: string, messages: readonly Buffer[]): Promise<string[]> {
      const { groupId } = files.find(({ fileId }) => fileId === budget)!;
      const body = Buffer.concat([
        ...messages,
        field(2, budget),
        field(3, groupId),
        field(6, SINCE),
      ]);
      const headers = { ...token, 'content-type': 'application/actual-sync' };
      const text = await (await request(`${url}/sync/sync`, headers, body)).text();
      const titles = [...text.matchAll(/<<([\w ]+)>>/g)].map((match) => match[1]!);
      const foreign = titles.find((title) => budgetOf(title) !== budget);
      if (foreign !== undefined) throw new Error(`${budget} received "${foreign}"`);
      return titles;
    }
    return {
      async create(title) {
        const timestamp = `${new Date().toISOString()}-0000-${randomBytes(8).toString('hex')}`;
        const message = Buffer.concat([field(1, timestamp), field(3, `<<${title}>>`)]);
        await sync(budgetOf(title), [field(1, message)]);
      },
      titles: async () => (await Promise.all(BUDGETS.map((budget) => sync(budget, [])))).flat(),
    };
  },
};
