/** `testSharing`: a node in memory, in which a test acts as any user and sees that user's rows. */

import { isUserSubject } from '../../../api/access/credentials/claims.ts';
import { actionArguments } from '../../../client/action-arguments.ts';
import type { Client } from '../../../client/contract.ts';
import { statementOf, toExecuteResult } from '../../../client/results.ts';
import type { ExecuteResult } from '../../../client/statements.ts';
import type { NodeConfig } from '../../../config/node-config.ts';
import type { Callback, NodeService } from '../../../node/contract.ts';
import { ProcessLog } from '../../../runtime/servers/process-log.ts';
import { loadStartNode } from '../../../runtime/servers/select-runtime.ts';
import { reword } from '../../../state-machine/replay/rewording.ts';
import { checkOptions } from '../../../util/check-options.ts';
import { amendError, badRequest, QuorliteError } from '../../../util/error.ts';
import type { ActionRequest } from '../../../wire/action.ts';
import { ByteWriter } from '../../../wire/bytes.ts';
import { MAIN_ID } from '../../../wire/databases.ts';
import { Op, writeOperation } from '../../../wire/operation.ts';
import type { CommandOutcome } from '../../../wire/result.ts';
import type { SqlValue } from '../../../wire/value.ts';
import type { TriedAction } from '../apply/try-action.ts';
import { dryRunAction } from '../sharing/api/dry-run.ts';
import type { UserPreview } from '../sharing/node/contract.ts';
import { pullsOf } from '../sharing/node/contract.ts';
import type { SharingDefinition } from '../sharing/wire/definition.ts';
import type { ActionArgs, ActionName } from '../sharing/wire/definition-calls.ts';

const TIMEOUT_MS = 60_000;

/** Options of `testSharing`. */
export interface SharingTestOptions {
  /** The migrations that create the tables, or their directory, as for `migrate`. */
  readonly migrations?: Parameters<Client['migrate']>[0] | undefined;
  /** SQL statements that run after any migrations. */
  readonly schema?: string | undefined;
  /** The node's engine. Default: `sqlite`. */
  readonly engine?: NodeConfig['engine'];
}

/** A database in memory with the sharing definition `S`. */
export interface SharingTest<S extends SharingDefinition = SharingDefinition>
  extends AsyncDisposable {
  /** The client of a server, to which no rules apply. Use it to seed and check rows. */
  readonly db: Client;
  /** Returns the user whose JWT would have this subject. */
  as(subject: string): TestUser<S>;
  /** Stops the node and discards its data. */
  close(): Promise<void>;
}

/** A user in a `SharingTest`. */
export interface TestUser<S extends SharingDefinition = SharingDefinition> {
  /** Calls an action. A refusal has the full reason, and its `cause` is the error that a real user gets. */
  act<N extends ActionName<S>>(name: N, args: ActionArgs<S, N>): Promise<ExecuteResult>;
  /** Returns the rows that a new device of this user would receive. */
  rows(): Promise<UserRows<S>>;
  /** Returns an unused key for an action that allows `'new-group'`. */
  newGroup(): string;
}

/** The rows of each table that devices receive, with its shared columns. */
export type UserRows<S extends SharingDefinition = SharingDefinition> = {
  [T in keyof S['tables'] as S['tables'][T]['columns'] extends readonly [] ? never : T]: Record<
    S['tables'][T]['columns'][number],
    SqlValue
  >[];
};

/**
 * Starts a node without files or ports, creates the schema, and shares `definition`. Rejects as `share` does if the
 * definition is unsafe.
 */
export async function testSharing<const S extends SharingDefinition>(
  definition: S,
  options: SharingTestOptions,
): Promise<SharingTest<S>> {
  checkOptions('testSharing', options, ['migrations', 'schema', 'engine']);
  const { migrations, schema, engine } = options;
  const startNode = await loadStartNode();
  const log = new ProcessLog({ log: 'error', logFormat: null }, {});
  const { client: db, service, shutdown } = await startNode({ storage: 'memory', log, engine });
  try {
    const patient = { timeoutMs: TIMEOUT_MS };
    if (migrations !== undefined) await db.migrate(migrations, patient);
    if (schema !== undefined) await db.batch(schema, patient);
    await db.share(definition, patient);
  } catch (error) {
    await shutdown();
    throw error;
  }

  // Actions run in order, so that the dry run of a refused one sees the same rows.
  let previous: Promise<unknown> = Promise.resolve();
  function as(subject: string): TestUser<S> {
    if (!isUserSubject(subject))
      throw badRequest('a subject must have 1 to 255 characters of valid Unicode, without NUL');
    return {
      async act(name, args) {
        const action = { subject, name, version: 0, args: actionArguments(name, args) };
        const result = previous.then(() => act(service, action));
        previous = result.catch(() => {});
        return result;
      },
      rows: () => rowsOf(service, subject) as Promise<UserRows<S>>,
      newGroup: () => `${subject}/${crypto.randomUUID()}`,
    };
  }
  return { db, as, close: shutdown, [Symbol.asyncDispose]: shutdown };
}

async function act(service: NodeService, action: ActionRequest): Promise<ExecuteResult> {
  const out = new ByteWriter();
  writeOperation(out, { op: 'action', ...action });
  const outcome = await new Promise<CommandOutcome>((done) =>
    service.write({ code: Op.action, operation: out.view(), timeoutMs: TIMEOUT_MS }, done),
  );
  if (outcome.ok)
    return toExecuteResult(statementOf(outcome.result), outcome.index, 'auto', false, undefined);
  const { error } = outcome;
  const tried = await promised<TriedAction>((done) =>
    dryRunAction(service.inside!, MAIN_ID, action, done),
  ).catch(() => null);
  const isSameRefusal = tried?.ok === false && tried.error.code === error.code;
  throw isSameRefusal ? amendError(reword(tried.error), { cause: error }) : error;
}

async function rowsOf(service: NodeService, subject: string): Promise<UserRows> {
  const { tables, groups, unlisted } = await promised<UserPreview>((done) =>
    pullsOf(service.inside!).preview({ subject, limit: Infinity }, done),
  );
  const hasOmitted = unlisted > 0 || groups.some(({ omitted }) => omitted);
  if (hasOmitted || tables.some(({ rows, count }) => rows.length < count)) {
    throw new QuorliteError('RESULT_TOO_LARGE', 'this user has too much data for rows()', {
      hint: 'seed fewer or smaller rows',
    });
  }
  return Object.fromEntries(
    tables.map(({ name, columns, rows }) => [
      name,
      rows.map((row) => Object.fromEntries(columns.map((column, i) => [column, row[i]!]))),
    ]),
  );
}

function promised<T>(start: (done: Callback<T>) => void): Promise<T> {
  return new Promise((resolve, reject) => {
    start((error, value) => (error ? reject(error) : resolve(value!)));
  });
}
