/** Makes LIKE and GLOB fail on a BLOB, for which builds of SQLite have different results. */
import type { Writer } from '../engine.ts';
import { SQLITE } from './codes.ts';
import { WORD } from './control.ts';
import type { WriterConnection } from './writer.ts';

const BLOB = 4;

/** Runs a statement with the hook between the trampoline of the two functions and their implementation. */
export function refusingBlobs<T>(writer: Writer, onBlob: () => void, run: () => T): T {
  const { instance, linked } = writer as WriterConnection;
  const original = instance.word(WORD.wrapped);
  const like = instance.functionAt(original);
  const isBlob = (word: number): boolean =>
    instance.x.sqlite3_value_type(instance.i32[word]!) === BLOB;
  linked.likeHook = (context, argc, argv) => {
    if (!isBlob(argv >> 2) && !isBlob((argv >> 2) + 1)) return like(context, argc, argv);
    onBlob();
    instance.x.sqlite3_result_error_code(context, SQLITE.ERROR);
  };
  instance.setWord(WORD.wrapped, instance.callback('function'));
  try {
    return run();
  } finally {
    linked.likeHook = undefined;
    if (!instance.dead) instance.setWord(WORD.wrapped, original);
  }
}
