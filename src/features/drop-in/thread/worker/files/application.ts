/** Tells the applications of a cluster apart, so that two which open the same file name do not share a database. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { isPermitted } from '../../../../../util/permissions.ts';
import type { DatabaseInfo } from '../../../../../wire/databases.ts';
import type { DatabaseNames } from '../../../names.ts';
import type { Settings } from '../../protocol.ts';

export class Application {
  /** `QUORLITE_APPLICATION`, or else the name of the package in the root, or else a client's root itself. */
  readonly name: string | undefined;
  readonly #packageName: string | undefined;
  readonly #names: DatabaseNames;
  readonly #settings: Pick<Settings, 'isRootSet' | 'isCommand'>;

  constructor(names: DatabaseNames, settings: Pick<Settings, 'env' | 'isRootSet' | 'isCommand'>) {
    this.#names = names;
    this.#settings = settings;
    this.#packageName = packageNameIn(names.root);
    const { env, isCommand } = settings;
    // A node's cluster is the application's own, wherever its directory is moved.
    const fallback = env['QUORLITE_URL'] && !isCommand ? names.root : undefined;
    this.name = env['QUORLITE_APPLICATION'] || (this.#packageName ?? fallback);
  }

  /** The name for a record. An operator may run a command in any project. */
  get recordedName(): string | undefined {
    return this.#settings.isCommand ? undefined : this.name;
  }

  /** Whether the database is another application's. With a prefix or an assigned name, the operator has chosen it. */
  isOfOther(path: string, { file }: DatabaseInfo): boolean {
    if (this.#names.prefix !== '' || this.#names.assigned.has(path)) return false;
    if (this.#settings.isCommand && this.name === undefined) return false;
    return file?.application !== undefined && file.application !== (this.name ?? this.#names.root);
  }

  /** Whether this root is known to correspond to the recorded one, as the directories of two releases do. */
  hasRootOf({ file }: DatabaseInfo): boolean {
    if (this.#settings.isRootSet) return true;
    return this.#packageName !== undefined && this.#packageName === file?.application;
  }
}

function packageNameIn(directory: string): string | undefined {
  return nameIn(join(directory, 'package.json')) ?? nameIn(join(directory, 'deno.json'));
}

function nameIn(path: string): string | undefined {
  if (!isPermitted('read', path)) return undefined;
  try {
    const { name } = JSON.parse(readFileSync(path, 'utf8').trim());
    return typeof name === 'string' && name !== '' ? name : undefined;
  } catch {
    return undefined;
  }
}
