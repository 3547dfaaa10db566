/** A client's URLs, and the database that they select. */
import { badRequest } from '../util/error.ts';
import { MAIN } from '../wire/databases.ts';

const SUFFIX = /[^/]\/databases\/([^/?]+)\/*(\?.*)?$/;

/** Throws `BAD_REQUEST` unless there is at least one URL, and none has query parameters. */
export function urlList(urls: string | readonly string[]): readonly string[] {
  const list = typeof urls === 'string' ? [urls] : urls;
  if (!Array.isArray(list) || list.length === 0) {
    throw badRequest(
      'a client needs at least one URL, as a string or an array of strings',
      "for a Durable Object binding, use connect from 'quorlite/worker'",
    );
  }
  // The message omits the URL, whose query may have a token.
  if (list.some((url) => /\?./.test(url))) {
    throw badRequest(
      'the URL of a node takes no query parameters: remove them',
      'select a database with a URL that ends in /databases/NAME, and pass a token as the option token',
    );
  }
  return list;
}

/**
 * The name at the end of `…/databases/NAME`, or undefined if no URL has one. The server validates it. Throws `BAD_REQUEST` if
 * the URLs differ in it, because a failover would then change the database.
 */
export function databaseOfUrls(urls: readonly string[]): string | undefined {
  const names = urls.map((url) => SUFFIX.exec(url)?.[1]?.replaceAll('%40', '@'));
  if (new Set(names.map((name) => name ?? MAIN)).size > 1) {
    throw badRequest(
      'the URLs select different databases',
      'end all of them with the same /databases/NAME',
    );
  }
  return names.find(Boolean);
}
