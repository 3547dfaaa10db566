/** With a key, removes the unencrypted copies that a crash has left, and tells the operator about the others. */
import type { DeclaredFiles } from '../../../declared-files.ts';
import { endAbandonedEdit } from '../../../mirror/edit-copies.ts';
import { hasRemains, plainCopiesOf } from '../../../mirror/plain-copies.ts';
import { Sidecar } from '../../../mirror/sidecar.ts';
import { glance } from '../../../mirror/stamp.ts';
import type { DatabaseNames } from '../../../names.ts';
import type { Locator } from './locator.ts';
import { command } from './messages.ts';

const MAX_REPORTS = 10;

/** What the reports need from `ApplicationFiles`. */
interface Files {
  readonly names: DatabaseNames;
  readonly declared: DeclaredFiles;
  access(): Promise<{ readonly locator: Locator }>;
  read(path: string, holds: boolean): Promise<unknown>;
  isInUse(path: string): boolean;
  noticeOnce(text: string): void;
}

/** Returns whether there are any. */
export function reportPlainCopies(files: Files, path: string, isQuiet: boolean = false): boolean {
  try {
    new Sidecar(path).removeOverwrites(process.uptime() * 1000);
  } catch {
    // On a read-only disk, they are reported instead.
  }
  const copies = plainCopiesOf(path);
  for (const copy of isQuiet ? [] : copies) {
    const advice =
      copy === path
        ? `To encrypt it, run: ${command('file', 'fetch', path)}`
        : 'Delete it when you no longer need it';
    files.noticeOnce(`${copy} is not encrypted. ${advice}`);
  }
  return copies.length > 0;
}

/** Covers the files that the application has not opened since encryption was turned on. */
export async function reportUnopenedFiles(files: Files): Promise<void> {
  const { locator } = await files.access();
  let reports = 0;
  for await (const { name } of locator.databases(files.names.prefix)) {
    const path = files.names.pathOf(name);
    if (path === null || files.isInUse(path) || !files.declared.declares(path)) continue;
    await endAbandonedEdit(new Sidecar(path));
    // This finishes an import. It leaves a file alone unless the database has imported that very content.
    if (glance(path).kind === 'ordinary' || hasRemains(path))
      await files.read(path, false).catch(() => {});
    if (reportPlainCopies(files, path, reports >= MAX_REPORTS) && ++reports === MAX_REPORTS)
      files.noticeOnce('further database files may not be encrypted either');
  }
}
