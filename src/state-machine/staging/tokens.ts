/** The token cursor for import steps, which are log entries. */
import { APPLY_DIALECT } from '../../wire/sql-dialects.ts';
import { Tokens as AnyTokens } from '../../wire/sql-tokenizer.ts';

/** A cursor over the tokens of a text, in the frozen `APPLY_DIALECT`. */
export class Tokens extends AnyTokens {
  constructor(sql: string, from: number = 0) {
    super(sql, from, APPLY_DIALECT);
  }
}
