/** Observes the facts for the application's open of a path, and returns the action. */
import { statSync } from 'node:fs';
import { sep } from 'node:path';
import type { DeclaredFiles } from '../../../declared-files.ts';
import type { PathRequest, PathResults } from '../../protocol.ts';
import type { Provisioner } from '../provision.ts';
import { type Action, decide, isRefusal, type OpenFacts } from './decision.ts';
import { fileKindOf, ownerOf } from './facts.ts';
import { type Location, type Locator, recordedName } from './locator.ts';
import { refusal } from './messages.ts';

/** Throws the refusals. */
export function openingAction(
  location: Location,
  declared: DeclaredFiles,
  known: Pick<OpenFacts, 'access'> & Partial<OpenFacts>,
): Action {
  const { path, found, id } = location;
  const names = statSync(path, { throwIfNoEntry: false })?.nlink ?? 0;
  const action = decide({
    occasion: 'open',
    file: fileKindOf(found),
    owner: ownerOf(location),
    hasDatabase: id !== null,
    isUndeclared: declared.classOf(path) === 'undeclared',
    // Package managers link the files of packages, but do not expect writes to be shared.
    hasHardLink: names > 1 && !isInPackage(path),
    ...known,
  });
  if (isRefusal(action))
    throw refusal(action, { path, name: recordedName(location), entry: declared.entryFor(path) });
  return action;
}

/** Where a read-only connection finds the data of a file that is not declared. */
export async function sourceOf(
  { locator, provisioner }: { readonly locator: Locator; readonly provisioner: Provisioner },
  declared: DeclaredFiles,
  { path, isOpen }: Extract<PathRequest, { op: 'source' }>,
): Promise<PathResults['source']> {
  const location = await locator.locate(path);
  const { id, name, relation } = location;
  const hasDatabase = id !== null && (relation !== 'other' || (await provisioner.isUsed(name)));
  const needsImport =
    !isOpen && !hasDatabase && (await (await import('../import-pages.ts')).needsNewIndexes(path));
  const access = needsImport ? 'read' : 'read-in-place';
  const action = openingAction(location, declared, { access, hasDatabase });
  return action === 'read-in-place' ? 'file' : 'database';
}

function isInPackage(path: string): boolean {
  return path.includes(`${sep}node_modules${sep}`);
}
