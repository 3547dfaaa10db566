/** Parses the PRAGMAs that manage sequences. */
import type { Statement } from '../../../wasm/engine.ts';
import { skipBlank, Tokens } from '../../sql/tokenizer.ts';
import { isSequencePragma } from '../../wire/sequences.ts';

export interface SequencePragma {
  /** Lower-case. */
  readonly name: string;
  /** Unquoted; '' if there is none, or if the PRAGMA names a database other than `main`. */
  readonly value: string;
}

/** Null for any other statement. SQLite compiles such a PRAGMA, from feature level 5 on, to a program that does nothing. */
export function sequencePragmaOf(statement: Statement): SequencePragma | null {
  const { sql, from, readonly, columnCount } = statement;
  if (!readonly || columnCount > 0) return null;
  const tokens = new Tokens(sql, skipBlank(sql, from, true));
  if (!tokens.take('PRAGMA')) return null;
  const first = tokens.name();
  const [database, name] = tokens.take('.') ? [first, tokens.name()] : ['main', first];
  if (!isSequencePragma(name)) return null;
  const hasValue = database.toLowerCase() === 'main' && (tokens.take('(') || tokens.take('='));
  return { name: name.toLowerCase(), value: hasValue ? tokens.name() : '' };
}
