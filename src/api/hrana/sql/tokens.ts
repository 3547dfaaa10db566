/** The tokens of a statement, for `describe`. */
export { type Token, tokensOf } from '../../../wire/sql-tokenizer.ts';
