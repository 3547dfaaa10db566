/** `quorlite token`: manages tokens. `create` prints only the token on stdout, for scripts. */

import type { TokenEntry, TokenOptions } from '../../client/modules/tokens.ts';
import { flagName } from '../../config/key-syntax.ts';
import { parseAmount } from '../../config/units.ts';
import { QuorliteError } from '../../util/error.ts';
import {
  BEGIN_MODES,
  RIGHTS,
  SCOPE_NAMES,
  SCOPES,
  TOKEN_LIMITS,
  type TokenLimits,
} from '../../wire/access/grant.ts';
import { MAIN } from '../../wire/databases.ts';
import type { Definition, FlagSpecs, Flags, Invocation } from './command.ts';
import {
  CONNECTION_FLAGS,
  databaseTargetOf,
  targetOf,
  URL_DETAILS,
  withClient,
} from './connection.ts';
import { selectedDatabase } from './survey/node-request.ts';
import { printTable } from './table.ts';
import { UsageError } from './usage.ts';

const PAGE = 100;
const COLUMNS = ['name', 'id', 'rights', 'scope', 'limits', 'expires'];

const GRANT_FLAGS: FlagSpecs = {
  read: { type: 'boolean', help: 'Allow reads (always granted)' },
  edit: {
    type: 'boolean',
    help: 'Allow inserting, updating and deleting rows, but no schema changes',
  },
  write: { type: 'boolean', help: 'Allow all writes, including schema changes' },
  observe: {
    type: 'boolean',
    help: 'Allow reading the log, and replicating the whole database to an observer',
  },
  pages: {
    type: 'boolean',
    help: 'Allow a drop-in driver to commit pages; includes --write and --observe',
  },
  admin: { type: 'boolean', help: 'Allow everything, including creating tokens' },
  databases: {
    type: 'text',
    placeholder: 'NAME,…',
    help: 'Databases that the token can open',
    defaultText: 'that of the URL or QUORLITE_DATABASE, then main; all with --admin',
  },
  ...Object.fromEntries(
    SCOPE_NAMES.map((name) => [
      flagName(name),
      { type: 'text', placeholder: 'NAME,…', help: SCOPES[name] },
    ]),
  ),
  expires: {
    type: 'text',
    placeholder: 'TIME',
    help: 'Lifetime of the token, such as 12h or 30d',
    defaultText: 'until revoked',
  },
  begin: {
    type: 'text',
    placeholder: 'MODE',
    help: `Mode of a plain BEGIN: ${BEGIN_MODES.join(' or ')}`,
    defaultText: 'deferred',
  },
  limits: {
    type: 'text',
    placeholder: 'NAME=N,…',
    help: `Limits of the token: ${TOKEN_LIMITS.join(', ')}`,
  },
};

const COMMON = {
  argumentSyntax: 'NAME [URL…]',
  flags: CONNECTION_FLAGS,
  details: URL_DETAILS,
};

export const tokenCommand: Definition = {
  commands: [
    {
      ...COMMON,
      name: 'create',
      summary: 'Create a token and print it once',
      flags: { ...GRANT_FLAGS, ...CONNECTION_FLAGS },
      details: `If you pass any list of names within a database, such as --tables, the token can access only what its lists name.
PREFIX* matches every name with that prefix. ${URL_DETAILS}`,
      examples: [
        'quorlite token create reports --read --tables orders,customers --expires 30d',
        'quorlite token create acme --write --databases "acme-*"',
      ],
      run: create,
    },
    {
      ...COMMON,
      name: 'list',
      summary: 'List the active tokens',
      examples: ['quorlite token list'],
      argumentSyntax: '[URL…]',
      run: list,
    },
    {
      ...COMMON,
      name: 'revoke',
      summary: 'Revoke a token and close its connections and streams',
      examples: ['quorlite token revoke reports'],
      run: revoke,
    },
  ],
};

async function create(invocation: Invocation): Promise<void> {
  const { flags, positionals, output } = invocation;
  const [name, options] = [nameIn(positionals), optionsOf(flags)];
  const target = targetOf(invocation, positionals.slice(1));
  const databases = await databasesOf(invocation);
  const created = await withClient(target, ({ tokens }, { timeoutMs }) =>
    tokens.create(name, { ...options, ...(databases && { databases }) }, { timeoutMs }),
  );
  output.result(created, () => {
    output.line(created.token);
    output.note('Save this token now. It will not be shown again.');
  });
  if (target.token === undefined) {
    output.note(
      'This cluster does not require authentication. Tokens are enforced once its nodes have secretApi.',
    );
  }
}

/** A token that is created for a selected database must not open `main` instead. */
async function databasesOf(invocation: Invocation): Promise<string[] | undefined> {
  const { flags, positionals } = invocation;
  const given = flags.text('databases')?.split(/\s*,\s*/);
  if (given !== undefined || flags.on('admin')) return given;
  const database = await selectedDatabase(databaseTargetOf(invocation, positionals.slice(1), null));
  return database === MAIN ? undefined : [database];
}

async function list(invocation: Invocation): Promise<void> {
  const { positionals, output } = invocation;
  const all: TokenEntry[] = [];
  await withClient(targetOf(invocation, positionals), async ({ tokens }, { timeoutMs }) => {
    for (let asked = 0; all.length === asked; asked += PAGE) {
      const page = { after: all.at(-1)?.name, limit: PAGE, timeoutMs };
      all.push(...(await tokens.list(page)));
    }
  });
  output.result(all, () => printTable(output, COLUMNS, all.map(cellsOf)));
}

async function revoke(invocation: Invocation): Promise<void> {
  const { positionals, output } = invocation;
  const name = nameIn(positionals);
  const target = targetOf(invocation, positionals.slice(1));
  if (
    !(await withClient(target, ({ tokens }, { timeoutMs }) => tokens.revoke(name, { timeoutMs })))
  ) {
    throw new QuorliteError('NOT_FOUND', `there is no token named ${name}`, {
      hint: 'quorlite token list shows all tokens',
    });
  }
  output.result({ name, revoked: true }, () => output.line(`revoked ${name}`));
}

function nameIn([name]: readonly string[]): string {
  if (name === undefined || name.includes('://')) throw new UsageError('NAME is missing');
  return name;
}

function optionsOf(flags: Flags): TokenOptions {
  const rights = RIGHTS.filter((right) => flags.on(right));
  const lists = SCOPE_NAMES.map((name) => [name, flags.text(flagName(name))?.split(/\s*,\s*/)]);
  const [expires, limits] = [flags.text('expires'), flags.text('limits')];
  return {
    rights: rights.length > 0 ? rights : ['read'],
    ...Object.fromEntries(lists),
    limits: limits === undefined ? undefined : limitsIn(limits),
    begin: flags.text('begin') as TokenOptions['begin'],
    ttlMs: expires === undefined ? undefined : ttlIn(expires),
  };
}

/** Requires a unit: a bare 30 is unlikely to mean milliseconds. */
function ttlIn(text: string): number {
  const ttlMs = Math.ceil(parseAmount(text, 'ms'));
  if (ttlMs > 0 && /[a-z]$/i.test(text)) return ttlMs;
  throw new UsageError(
    `--expires must be a duration with a unit, such as 12h or 30d, not "${text}"`,
  );
}

function limitsIn(text: string): TokenLimits {
  const pairs = text.split(/\s*,\s*/).map((pair) => {
    const [name = '', value = ''] = pair.split('=');
    return [name, parseAmount(value, name === 'bytes' ? name : name === 'timeMs' ? 'ms' : 'plain')];
  });
  return Object.fromEntries(pairs);
}

function cellsOf(token: TokenEntry): string[] {
  const { name, id, rights, limits, begin, expiresAt } = token;
  const lists = (['databases', ...SCOPE_NAMES] as const).flatMap((list) =>
    token[list] ? `${list}=${token[list]}` : [],
  );
  return [
    name,
    id,
    rights.join(),
    lists.join(' ').replace(/\p{C}/gu, '?') || '-',
    Object.entries({ ...limits, ...(begin && { begin }) })
      .map((pair) => pair.join('='))
      .join() || '-',
    expiresAt === null ? 'never' : `${new Date(expiresAt).toISOString().slice(0, 16)}Z`,
  ];
}
