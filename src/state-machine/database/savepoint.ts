/** Undoes a failed command of several statements, or a part of one, and refuses broken deferred foreign keys. */
import type { Writer } from '../../../wasm/engine.ts';
import { QuorliteError } from '../../wire/error.ts';
import type { Capture } from '../capture/capture.ts';
import type { Sliced } from '../pace.ts';
import { isCrash, isLimit } from './errors.ts';

/** What a savepoint needs of the command that it belongs to. */
export interface Undoable {
  readonly writer: Writer;
  readonly capture: Capture | undefined;
  /** Grows when the schema may be another one. */
  schema: number;
  /** Set when a failed command has undone itself by its savepoint. */
  undone: boolean;
}

/**
 * Runs `run` inside a savepoint. When it throws, everything since is undone, provided that the transaction is still
 * open; then `context.undone` says so. What a limit or a crash leaves behind is left to the caller, who starts over.
 */
export function* slicedSavepoint<T>(
  context: Undoable,
  name: string,
  run: () => Sliced<T>,
): Sliced<T> {
  context.writer.exec(`SAVEPOINT ${name}`);
  const noted = context.capture?.count;
  try {
    const result = yield* run();
    release(context, name);
    return result;
  } catch (error) {
    context.capture?.undo(noted!);
    undo(context, name, error);
    throw error;
  }
}

function release(context: Undoable, name: string): void {
  refuseDanglingKeys(context);
  context.writer.exec(`RELEASE ${name}`);
}

function undo(context: Undoable, name: string, error: unknown): void {
  const { writer } = context;
  if (isCrash(error) || isLimit(error) || writer.autocommit()) return;
  writer.exec(`ROLLBACK TO ${name}`);
  writer.exec(`RELEASE ${name}`);
  context.undone = true;
  context.schema++;
}

/** A deferred foreign key that is broken now would make the COMMIT fail, for everybody in the entry. */
export function refuseDanglingKeys(context: Undoable): void {
  if (context.writer.deferredForeignKeysPending()) throw danglingKeysError();
}

export function danglingKeysError(): QuorliteError {
  return new QuorliteError('SQL_CONSTRAINT', 'FOREIGN KEY constraint failed', {
    sqliteCode: 'SQLITE_CONSTRAINT_FOREIGNKEY',
    hint: 'deferred foreign keys are checked at the end of each command',
  });
}
