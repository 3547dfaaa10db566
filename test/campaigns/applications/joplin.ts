/** Joplin's CLI as an API server, on `sqlite3`. A record is a note, and is found by a search of its FTS4 index. */
import { vi } from 'vitest';
import { type Application, request } from './application.ts';

const TOKEN = 'a-token-of-the-test';
/** Only the index matches these two. Without FTS4, Joplin searches with LIKE, which compares accents. */
const BODY = 'Meet at the café';
const QUERY = 'cafe';
/** Joplin updates the index ten seconds after a change. */
const INDEXING = { timeout: 120_000, interval: 1000 };

async function allTitles(url: string): Promise<string[]> {
  const titles: string[] = [];
  for (let page = 1; ; page++) {
    const response = await request(`${url}&fields=id,title&order_by=id&page=${page}`);
    const result = (await response.json()) as { items: { title: string }[]; has_more: boolean };
    titles.push(...result.items.map(({ title }) => title));
    if (!result.has_more) return titles;
  }
}

export const joplin: Application = {
  name: 'joplin',
  databases: '.config/joplin/database.sqlite',
  settings: ([port]) => ({
    '.config/joplin/settings.json': JSON.stringify({
      'api.port': port,
      'api.token': TOKEN,
      trackLocation: false,
    }),
  }),
  start: ['node_modules/joplin/main.js', 'server', 'start', '--quiet'],
  readyPath: '/ping',
  environment: () => ({}),
  async setUp(url) {
    await request(`${url}/folders?token=${TOKEN}`, {}, { title: 'Notes' });
  },
  async logIn(url) {
    const notes = `${url}/notes?token=${TOKEN}`;
    return {
      create: async (title) => void (await request(notes, {}, { title, body: BODY })),
      async titles() {
        const { length } = await allTitles(notes);
        return vi.waitFor(async () => {
          const found = await allTitles(`${url}/search?token=${TOKEN}&query=${QUERY}`);
          if (found.length < length) throw new Error(`${found.length} of ${length} notes found`);
          return found;
        }, INDEXING);
      },
    };
  },
};
