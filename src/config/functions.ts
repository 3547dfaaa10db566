/** Validates the `functions` option. */
import { show } from './validators.ts';

const NAME = /^[a-z_]\w{0,63}$/i;

/**
 * The built-in functions. Replacing one would make reads disagree with the indexes and generated
 * columns that writes have computed.
 */
const RESERVED_PREFIX =
  /^(fts[35]|jsonb?_|libsql_|quorlite_|regexp_|rtree|sqlite_|vector($|_|\d|b16))/;
const RESERVED = `
  abs acos acosh asin asinh atan atan2 atanh avg bm25 casefold ceil ceiling changes char
  coalesce concat concat_ws cos cosh count cume_dist current_date current_time current_timestamp
  date datetime degrees dense_rank exp first_value floor format glob group_concat hex highlight
  if ifnull iif instr json jsonb julianday lag last_insert_rowid last_value lead length like
  likelihood likely ln load_extension log log10 log2 lower ltrim match matchinfo max median min
  mod nth_value ntile nullif octet_length offsets optimize percent_rank percentile
  percentile_cont percentile_disc pi pow power printf quote radians random randomblob rank
  regexp replace round row_number rtrim sha256 sign sin sinh snippet sqrt strftime string_agg
  substr substring subtype sum tan tanh time timediff total total_changes trim trunc typeof
  unhex unicode unicode_lower unicode_upper unistr unistr_quote unixepoch unknown unlikely upper
  uuid4 uuid7 zeroblob`;

/** `name` is in lower case. */
export function isBuiltIn(name: string): boolean {
  return RESERVED.split(/\s+/).includes(name) || RESERVED_PREFIX.test(name);
}

export function checkFunctions(value: unknown): string | null {
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    return `must be an object of functions by their SQL names, not ${show(value)}`;
  const seen = new Set<string>();
  for (const [given, run] of Object.entries(value)) {
    const name = given.toLowerCase();
    if (!NAME.test(given))
      return `has the name ${show(given)}: use at most 64 ASCII letters, digits and _, and start with a letter`;
    if (typeof run !== 'function') return `has ${given}, which is not a function`;
    if (isBuiltIn(name))
      return `has ${given}, which is reserved for a built-in function: choose another name`;
    if (seen.has(name)) return `has ${given} twice: names in SQL ignore case`;
    seen.add(name);
  }
  return null;
}
