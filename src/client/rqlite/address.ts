/**
 * Parses URLs such as `rqlite://user:password@host:4001,host2/main?level=weak`. Error messages
 * contain nothing that could be a password.
 */
import { badRequest, QuorliteError } from '../../util/error.ts';

export interface Address {
  /** With `http:` or `https:`. */
  readonly urls: readonly string[];
  /** `user:password`. */
  readonly login: string | undefined;
  /** The rqlite consistency level for linearizable reads. */
  readonly level: string;
}

const FORM =
  /^rqlite(s?):\/\/(?:(.*)@)?([^/?#]+)(?:\/(?:databases\/)?([^?#]*?)\/?)?(?:\?level=(weak|linearizable|strong))?$/i;

/** Throws `BAD_REQUEST`, and `NOT_FOUND` for a database that is not `main`. */
export function parseAddress(texts: readonly string[]): Address {
  const urls: string[] = [];
  let login: string | undefined;
  let level = 'linearizable';
  for (const text of texts.flatMap((one) => one.split(/,\s*(?=\w+:\/\/)/))) {
    const [, secure, user, hosts, database, named = level] = FORM.exec(text) ?? [];
    try {
      for (const host of hosts!.split(',')) {
        const port = /:\d+$/.test(host) ? '' : ':4001';
        urls.push(new URL(`http${secure}://${host.trim()}${port}`).origin);
      }
      if (user) login = decodeURIComponent(user);
    } catch {
      throw badRequest(
        'invalid rqlite URL: use rqlite://user:password@host:4001,host2:4001?level=weak|linearizable|strong',
      );
    }
    if (database && database !== 'main') {
      throw new QuorliteError('NOT_FOUND', `there is no database '${database}': use 'main'`);
    }
    level = named;
  }
  return { urls, login, level };
}
