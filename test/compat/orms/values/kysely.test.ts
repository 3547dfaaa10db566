/** Values of every type in every position, compared with Kysely's own dialect on better-sqlite3. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Kysely } from 'kysely';
import { beforeAll, describe, expect, test } from 'vitest';
import { QuorliteDialect } from '../../../../src/exports/kysely.ts';
import { nextRows } from '../../../support/live.ts';
import { type Db, record, TYPES } from './kysely-cases.ts';
import { useClients } from './node.ts';
import { differences, FAILS, type Outcomes, REFUSED } from './outcomes.ts';

const clients = useClients();

function open(client: keyof typeof clients): Db {
  return new Kysely({ dialect: new QuorliteDialect(clients[client]) });
}

describe('compared with better-sqlite3', () => {
  let theirs: { [type: string]: Outcomes };

  beforeAll(async () => {
    const program = join(import.meta.dirname, 'kysely-reference.ts');
    theirs = JSON.parse((await promisify(execFile)(process.execPath, [program])).stdout);
    expect(Object.values(theirs['integer']!)).not.toContain(FAILS);
  });

  test.each(Object.keys(TYPES))('%s', async (type) => {
    // better-sqlite3 refuses booleans.
    const expected = { ...theirs[type === 'boolean' ? 'one' : type] };
    if (type.startsWith('date')) {
      expect(new Set(Object.values(expected))).toEqual(new Set([FAILS]));
      for (const name in expected) expected[name] = REFUSED;
    }
    expect(differences(await record(open('remote'), type), expected)).toEqual({});
    expect(differences(await record(open('embedded'), type, true), expected)).toEqual({});
  });
});

test('a live query refuses a Date', async () => {
  const query = open('remote').selectNoFrom((eb) => eb.val(new Date()).as('v'));
  await expect(nextRows(clients.remote.live(query))).rejects.toThrow('parameter 1 is a Date');
});
