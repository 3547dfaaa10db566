/** How a URL names a database (`/databases/main/v1/query`), and what is said of any name but `main`. */
import { QuorliteError } from '../wire/error.ts';

/** The name of a cluster's database. */
export const MAIN = 'main';
/** Every path of the API may stand below this one. */
export const MAIN_PATH: string = `/databases/${MAIN}`;

const NAMED = /^\/databases\/([^/]+)(.*)$/;
/** Characters of a name that an error repeats. */
const MAX_ECHO = 64;

/** Throws `NOT_FOUND` for any other name. */
export function requireMain(name: string): void {
  if (name === MAIN) return;
  // libSQL's clients put their path in the place of whatever follows the last slash.
  const why = /^v\d/.test(name)
    ? `end the URL with a slash: ${MAIN_PATH}/`
    : `this cluster has one database, named "${MAIN}"`;
  const message = `there is no database ${JSON.stringify(name.slice(0, MAX_ECHO))}`;
  throw new QuorliteError('NOT_FOUND', message, { hint: why });
}

/** A path without the database that it names. Throws `NOT_FOUND` when that is another. */
export function withoutDatabase(path: string): string {
  const named = NAMED.exec(path);
  if (named === null) return path;
  requireMain(named[1]!);
  return named[2] || '/';
}
