/** A production build of Next.js on `better-sqlite3`, which Turbopack loads by a hashed name. A record is a row. */
import { type Application, request } from './application.ts';
import { NextProject, NO_TELEMETRY } from './next-project.ts';

/** The workers of the build also load this module, and open the database. */
const ROUTE = `
import Database from 'better-sqlite3';

const db = new Database('notes.db');
db.exec('CREATE TABLE IF NOT EXISTS notes (title TEXT)');

export function GET() {
  return Response.json(db.prepare('SELECT title FROM notes').pluck().all());
}

export async function POST(request) {
  return Response.json(db.prepare('INSERT INTO notes VALUES (:title)').run(await request.json()));
}
`;

const project = new NextProject('next');

export const next: Application = {
  name: 'next',
  databases: 'notes.db',
  download: () =>
    project.build(
      { 'next.config.js': `export default ${project.config};`, 'app/notes/route.js': ROUTE },
      { QUORLITE_REPLICATED_FILES: 'notes.db' },
    ),
  start: project.start,
  readyPath: '/notes',
  sharing: {},
  environment: (_directory, [port]) => ({ ...NO_TELEMETRY, PORT: String(port) }),
  async setUp() {},
  async logIn(url) {
    return {
      create: async (title) => void (await request(`${url}/notes`, {}, { title })),
      titles: async () => (await request(`${url}/notes`)).json() as Promise<string[]>,
    };
  },
};
