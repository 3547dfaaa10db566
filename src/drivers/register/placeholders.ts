/**
 * Creates the empty file of a database that the cluster has. The functions throw if the cluster does not respond,
 * because a program that finds no file initialises its database again.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { asFailure } from '../errors.ts';
import { runAsync, runBlocking, type Task } from '../task.ts';
import { databaseExists } from '../thread/files.ts';

export function restore(path: string): void {
  runBlocking(restoring(path));
}

export function restoreAsync(path: string): Promise<void> {
  return runAsync(restoring(path));
}

function* restoring(path: string): Task<void> {
  try {
    if (!(yield* databaseExists(path))) return;
  } catch (error) {
    throw asFailure(error);
  }
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, '', { flag: 'a' });
}
