/**
 * SAP CAP, on `node:sqlite`. A record is an instance of a `managed` entity. Its INSERT gets the user and the time from
 * `session_context()`, which CAP defines in JavaScript.
 */
import { expect } from 'vitest';
import { type Application, EMAIL, PASSWORD, request } from './application.ts';
import manifest from './cap/package.json' with { type: 'json' };

const MODEL = `
using { cuid, managed } from '@sap/cds/common';

service NotesService {
  entity Notes : cuid, managed { title : String; }
}
`;

const REQUIRES = {
  db: { kind: 'sqlite', credentials: { url: 'db.sqlite' } },
  auth: { kind: 'basic', users: { [EMAIL]: { password: PASSWORD } } },
};

const LOG = { levels: { odata: 'warn' } };

interface Note {
  readonly title: string;
  readonly createdBy: string;
}

export const cap: Application = {
  name: 'cap',
  databases: 'db.sqlite',
  files: {
    'package.json': JSON.stringify({ ...manifest, cds: { requires: REQUIRES, log: LOG } }),
    'srv/notes.cds': MODEL,
  },
  install: ['node_modules/@sap/cds/bin/deploy.js'],
  start: [
    '--import',
    new URL('./loopback-listen.mjs', import.meta.url).href,
    'node_modules/@sap/cds/bin/serve.js',
  ],
  readyPath: '/health',
  sharing: {},
  environment: (_directory, [port]) => ({ PORT: String(port) }),
  async setUp() {},
  async logIn(url) {
    const headers = { authorization: `Basic ${btoa(`${EMAIL}:${PASSWORD}`)}` };
    const notes = `${url}/odata/v4/notes/Notes`;
    return {
      create: async (title) => void (await request(notes, headers, { title })),
      async titles() {
        const { value } = (await (await request(notes, headers)).json()) as { value: Note[] };
        expect(new Set(value.map(({ createdBy }) => createdBy))).toEqual(new Set([EMAIL]));
        return value.map(({ title }) => title);
      },
    };
  },
};
