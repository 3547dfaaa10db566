/** What `quorlite file` verifies before it reports success. These checks change neither a file nor a database. */
import { HashSum } from '../../../../../../wasm/page-store/hash-sum.ts';
import { pageRange, unpackHashes } from '../../../../../../wasm/page-store/hashes.ts';
import type { PageHasher } from '../../../../../../wasm/page-store.ts';
import { grantOf } from '../../../../../client/connection-commits.ts';
import { QuorliteError } from '../../../../../util/error.ts';
import { coversAll, coversDatabase, hasRight } from '../../../../../wire/access/grant.ts';
import { withMirrorLock } from '../../../mirror/lock.ts';
import { openSeed } from '../../../mirror/seed.ts';
import type { Sidecar } from '../../../mirror/sidecar.ts';
import { hasData, inspect } from '../../../mirror/stamp.ts';
import { isWithin } from '../../../real-path.ts';
import { stampedFacts } from './adoption.ts';
import type { ApplicationFiles } from './application-files.ts';
import { decide, isRefusal } from './decision.ts';
import type { Location } from './locator.ts';
import { refusal } from './messages.ts';

/** Throws the error with which a newly started application would refuse the database's mirror. */
export async function expectOpenable(files: ApplicationFiles, location: Location): Promise<void> {
  const { relation, found, sidecar } = location;
  if (relation !== 'own' || !hasData(found)) return;
  await files.withMirror(location, async (mirror) => {
    const start = { isDurable: true, isOwnFile: false, wasAdopted: false };
    const { facts } = await stampedFacts({ location, mirror, keys: files.keys, ...start });
    let action = decide(facts);
    if (action === 'update') action = decide({ ...facts, occasion: 'update' });
    if (isRefusal(action)) throw refusal(action, location);
    const hashPage = mirror.machine?.engine.pageHash;
    if (action !== 'update' || facts.record !== 'touched' || !hashPage) return;
    const { timeoutMs } = files.settings;
    if (await withMirrorLock(sidecar, timeoutMs, () => hasOtherPages(sidecar, hashPage)))
      throw refusal('refuse-changed', location);
  });
}

/** Whether the mirror's pages differ from its record, and no interrupted update explains that. */
async function hasOtherPages(sidecar: Sidecar, hashPage: PageHasher): Promise<boolean> {
  const content = sidecar.readRecord()?.content;
  const found = inspect(sidecar.file);
  if (found.kind !== 'mirror' || found.isTorn || found.stamp.index !== content?.index) return false;
  const seed = await openSeed(sidecar.file, hashPage);
  if (seed === undefined) return false;
  seed.close();
  const hashOf = unpackHashes(new Uint8Array(seed.hashes.buffer));
  const sum = new HashSum();
  for (const page of pageRange(2, content.pageCount)) sum.toggle(hashOf(page));
  return sum.text !== content.restHash;
}

/** Throws `FORBIDDEN` unless the token opens every database that a file below the directory can have. */
export async function expectListable(files: ApplicationFiles, directory: string): Promise<void> {
  const { names, declared } = files;
  const { host, locator } = await files.access();
  const grant = await locator.read(({ timeoutMs }) => grantOf(host.client, timeoutMs));
  if (grant === null || hasRight(grant, 'admin')) return;
  const hidden = new Set<string>();
  const isWhole = declared.starts.some((start) => isWithin(start, directory));
  const starts = isWhole
    ? [directory]
    : declared.starts.filter((start) => isWithin(directory, start));
  for (const start of starts) {
    const prefixes = names.prefixesOf(start).filter((one) => !coversAll(grant.databases, one));
    if (prefixes.length === 0) continue;
    if (isWhole) for (const prefix of prefixes) hidden.add(`${prefix}*`);
    // A path with a database is a file, and has nothing below it.
    else if ((await locator.locate(start)).id === null)
      for (const name of names.namesOf(start)) hidden.add(`${name}*`);
  }
  for (const [path, name] of names.assigned)
    if (isWithin(directory, path) && !coversDatabase(grant, name)) hidden.add(name);
  if (hidden.size === 0) return;
  throw new QuorliteError(
    'FORBIDDEN',
    `${directory} may have databases that this token cannot see`,
    {
      hint: `nothing was changed; set QUORLITE_TOKEN to a token for ${[...hidden].join(', ')}, or run the command for each file`,
    },
  );
}
