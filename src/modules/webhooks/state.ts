/** Webhooks in the state machine: their configuration and delivery position. */

import type { ModuleResult, Operate, RecordModule } from '../../state-machine/module-contract.ts';
import { badRequest, QuorliteError } from '../../wire/error.ts';
import { readJsonText } from '../../wire/json-text.ts';
import { textIn } from '../arguments.ts';
import { feedIsOff, tablesIn } from '../changes/state.ts';
import { positionIn } from '../topics/reads.ts';
import { DELETE, LIST, SET, TRIED } from './operations.ts';

const WEBHOOK_VERSION = 1;
/** Each may have a request in flight on the leader. */
export const MAX_WEBHOOKS = 64;
/** Runtimes parse URLs differently, so replicas must not use `URL`. */
const URL_FORM = /^(https?:\/\/(?:[\w.-]+|\[[\da-f:.]+\])(?::\d{1,5})?)(?:[/?][!-~]*)?$/i;
const SECRET_FORM =
  /^(?:whsec_(?:[a-zA-Z\d+/]{4}){6,}(?:[a-zA-Z\d+/]{2}==|[a-zA-Z\d+/]{3}=)?|(?!whsec_).{16,})$/;

/** Immutable. */
export interface Webhook {
  readonly url: string;
  readonly secret: string;
  readonly tables: readonly string[] | null;
  /** The receiver has accepted all events up to this position. */
  readonly after: string;
  /**
   * Indexes of the entries that set it and that last changed it. A delivery report counts only if
   * it names the current `turn`.
   */
  readonly setAt: number;
  readonly turn: number;
  /** Failures since the last success, and the last error. */
  readonly failures: number;
  readonly error: string | null;
}

const set: Operate<Webhook> = ([name, given, key, named = null, from = null]) => {
  const id = nameIn(name);
  const url = textIn(given, 'url', 2048);
  const secret = textIn(key, 'secret', 512);
  if (!URL_FORM.test(url)) {
    throw badRequest('url is an http or https address in ASCII, without user and password');
  }
  if (!SECRET_FORM.test(secret)) {
    throw badRequest(
      'secret is a text of 16 characters or more, or whsec_ and 18 bytes or more in base64',
    );
  }
  const tables = tablesIn(named);
  positionIn(from);
  return (records, { index, settings }) => {
    if (settings.changeMs === 0) throw feedIsOff();
    const old = records.get(id);
    if (old === undefined && records.size >= MAX_WEBHOOKS) {
      throw badRequest(`a cluster has up to ${MAX_WEBHOOKS} webhooks: delete one first`);
    }
    // Writes that were sent after this one may share its entry.
    const after = (from as string | null) ?? old?.after ?? String(index - 1);
    const fresh = { setAt: index, turn: index, failures: 0, error: null };
    records.set(id, { url, secret, tables: tables && [...tables], after, ...fresh });
    return affected(true);
  };
};

const remove: Operate<Webhook> = ([name]) => {
  const id = nameIn(name);
  return (records) => {
    const isThere = records.get(id) !== undefined;
    if (isThere) records.set(id, null);
    return affected(isThere);
  };
};

const list: Operate<Webhook> = () => (records) => {
  const entries = records.list('', '', MAX_WEBHOOKS, 0).map(([name, webhook]) => {
    const { url, tables, after, failures, error } = webhook;
    // Only the origin is listed, because many services put a token in the path.
    return { name, origin: URL_FORM.exec(url)![1], tables, after, failures, error };
  });
  const columns = [{ name: 'webhooks', decltype: 'TEXT' }];
  return { ...affected(false), columns, rows: [[JSON.stringify(entries)]] };
};

const tried: Operate<Webhook> = ([name, turn, reached, problem = null]) => {
  const id = nameIn(name);
  positionIn(reached ?? '');
  const error = problem === null ? null : textIn(problem, 'what went wrong', 200);
  return (records, { index }) => {
    const old = records.get(id);
    if (old === undefined || old.turn !== turn) return affected(false);
    const failures = error === null ? 0 : old.failures + 1;
    records.set(id, { ...old, after: reached as string, turn: index, failures, error });
    return affected(true);
  };
};

function nameIn(name: Parameters<typeof textIn>[0]): string {
  return textIn(name, 'the name of a webhook', 128);
}

function affected(any: boolean): ModuleResult {
  return { rowsAffected: Number(any), lastInsertRowid: 0 };
}

export const webhooks: RecordModule<Webhook> = {
  section: 'webhooks',
  isSecret: true,
  write(out, webhook) {
    out.u8(WEBHOOK_VERSION);
    out.text(JSON.stringify(webhook));
  },
  read(input) {
    const version = input.u8();
    if (version === WEBHOOK_VERSION) return readJsonText(input);
    throw new QuorliteError('CORRUPT', `a webhook has the unknown format version ${version}`);
  },
  endsAt: () => Infinity,
  operations: { [SET.name]: set, [DELETE.name]: remove, [LIST.name]: list, [TRIED.name]: tried },
};
