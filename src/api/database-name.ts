/** Database names in URLs (`/databases/main/v1/query`). A cluster has one database, `main`. */
import { QuorliteError } from '../util/error.ts';

export const MAIN = 'main';
/** Optional prefix of every API path. */
export const MAIN_PATH: string = `/databases/${MAIN}`;

const NAMED = /^\/databases\/([^/]+)(.*)$/;
/** Maximum length of a name quoted in an error. */
const MAX_ECHO = 64;

/** Throws `NOT_FOUND` for any other name. */
export function requireMain(name: string): void {
  if (name === MAIN) return;
  // libSQL clients replace everything after the last slash with their own path.
  const why = /^v\d/.test(name)
    ? `end the URL with a slash: ${MAIN_PATH}/`
    : `this cluster has one database, named "${MAIN}"`;
  const message = `there is no database ${JSON.stringify(name.slice(0, MAX_ECHO))}`;
  throw new QuorliteError('NOT_FOUND', message, { hint: why });
}

/** Strips `/databases/main` from a path. Throws `NOT_FOUND` for another database. */
export function withoutDatabase(path: string): string {
  const named = NAMED.exec(path);
  if (named === null) return path;
  requireMain(named[1]!);
  return named[2] || '/';
}
