/**
 * Finds the Up section of a migration written for goose, dbmate or sql-migrate, which mark sections with comments.
 * From feature level 3 on this decides what a log entry does, so any change needs a new level.
 */
import { QuorliteError } from '../util/error.ts';
import { endOfToken, skipBlank } from './tokenizer.ts';

/** A migration that starts with this is recorded, but does not run. Below feature level 2 it is a syntax error. */
export const BASELINE = 'BASELINE;';

/** A comment addressed to one of the three tools. */
const DIRECTIVE = /^--+\s*(?:\+\s*(?:goose|migrate)\b|migrate:(?=\S|\s+(?:up|down)$))(.*)/is;
const UP = /^up(?:\s+transaction:true)?$/i;
const DOWN = /^down\b/i;
/** These only help the tools to split statements. */
const STATEMENT_MARK = /^statement(?:begin|end)$/i;
/** Starts the Down section for node-sqlite, node-pg-migrate, Play, MyBatis, tern, Atlas and similar tools. */
const OTHER_DOWN =
  /^--[-\s]*(?:(?:goose |\+\w+ )?down(?: migration|\.sql)?|!downs|\/\/ ?@undo|create above \/ drop below)[-\s]*$/i;
/** Text without this has no comment that one of the patterns above matches. */
const ANY_MARK = /goose|migrate|down|@undo|drop below/i;
const STEPS_PER_CHECK = 4096;
const QUOTED_CHARS = 80;

/** Why a migration cannot be applied. */
export interface SectionProblem {
  /** Continues a sentence whose subject is the migration. */
  readonly what: string;
  readonly hint: string;
  readonly offset: number;
}

/** The part of a migration that runs: all of it, unless it has sections. */
export interface UpSection {
  readonly from: number;
  readonly to: number;
  /** Whether there are statements after `to`. */
  readonly hasDown: boolean;
  /** If this is set, no part of the migration may run. */
  readonly problem: SectionProblem | null;
}

type Mark = 'up' | 'down' | 'otherDown' | 'unknown';

/** Scans a migration, and yields whenever `isDue` returns true. */
export function* findUpSection(sql: string, isDue: () => boolean): Generator<undefined, UpSection> {
  const whole = { from: 0, to: sql.length, hasDown: false, problem: null };
  if (!sql.includes('--') || !ANY_MARK.test(sql)) return whole;
  function refused(offset: number, what: string, hint: string): UpSection {
    const line = sql.slice(offset, offset + QUOTED_CHARS).split(/[\r\n]/)[0];
    return { ...whole, problem: { what: `${what} "${line}"`, hint, offset } };
  }
  // Offsets of the directives and of the latest token other than a semicolon; -1 until there is one.
  let [up, down, otherDown, lastToken] = [-1, -1, -1, -1];
  let from = 0;
  let isInStatement = false;
  for (let at = 0, end = 0, steps = 1; at < sql.length; at = end, steps++) {
    if (steps % STEPS_PER_CHECK === 0 && isDue()) yield;
    end = skipBlank(sql, at, false, at + 1);
    if (end === at) {
      end = endOfToken(sql, at);
      isInStatement = sql[at] !== ';';
      if (isInStatement) lastToken = at;
    }
    const mark = sql.startsWith('--', at) ? markOf(sql.slice(at, end).trimEnd()) : null;
    if (mark === 'up') {
      if (up >= 0) return refused(at, 'has a second', 'put each Up section in a file of its own');
      if (lastToken >= 0) return refused(at, 'has statements before', 'move them below that line');
      [up, from] = [at, end];
    } else if (mark === null || down >= 0) {
      // An ordinary comment, or a directive for the section that never runs.
    } else if (mark === 'down') {
      if (up < 0) return refused(at, 'has no Up directive before', 'start with the Up section');
      if (lastToken < 0) return refused(up, 'has no statement after', 'add one, or delete it');
      down = at;
    } else if (mark === 'unknown') {
      const hint = 'remove that line; a migration runs as written, in one transaction';
      return refused(at, 'has the unsupported directive', hint);
    } else if (otherDown < 0 && !isInStatement && (at === 0 || sql[at - 1] === '\n')) {
      otherDown = at;
    }
    if (otherDown >= 0 && down < 0 && lastToken > otherDown) {
      const hint = 'delete the Down section, or reword the comment if it is not one';
      return refused(otherDown, 'has the Down section of an unsupported tool after', hint);
    }
  }
  return down < 0 ? { ...whole, from } : { ...whole, from, to: down, hasDown: lastToken > down };
}

function markOf(comment: string): Mark | null {
  const directive = DIRECTIVE.exec(comment)?.[1]?.trim();
  if (directive === undefined) return OTHER_DOWN.test(comment) ? 'otherDown' : null;
  if (UP.test(directive)) return 'up';
  if (DOWN.test(directive)) return 'down';
  return STATEMENT_MARK.test(directive) ? null : 'unknown';
}

/** `findUpSection` without pauses. */
export function upSectionOf(sql: string): UpSection {
  return findUpSection(sql, () => false).next().value!;
}

/** The error for a migration with a problem. `migration` is its number and name. */
export function sectionError(
  migration: string,
  { what, hint, offset }: SectionProblem,
): QuorliteError {
  return new QuorliteError('BAD_REQUEST', `migration ${migration} ${what}`, {
    offset,
    hint: `it was not applied; ${hint}`,
  });
}
