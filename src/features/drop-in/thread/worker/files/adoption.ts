/** Makes the file at a path the mirror of its database: observes the facts, and performs the action that `decide` returns. */

import { isSameOrigin } from '../../../../../wire/position.ts';
import {
  fingerprintOf,
  importedMark,
  renamedMark,
} from '../../../../import-export/import/sqlite/file-marks.ts';
import { hasOtherReaders } from '../../../foreign-locks.ts';
import { withCopy } from '../../../mirror/in-place.ts';
import { type MirrorLock, withMirrorLock } from '../../../mirror/lock.ts';
import { placeMarker, restamp } from '../../../mirror/placement.ts';
import { expectWritable, stateOf } from '../../../mirror/sidecar.ts';
import { hasData, inspect } from '../../../mirror/stamp.ts';
import { openLocalFile } from '../local-file.ts';
import { notice } from '../log.ts';
import { unfinishedImports } from '../provision.ts';
import { hasCode } from '../retry.ts';
import { expectNoWalUser } from '../wal-users.ts';
import { isAncestor, type ReplicaState } from './ancestry.ts';
import { type AdoptFacts, type Content, decide, isRefusal } from './decision.ts';
import { factsOf, ownerOf, writtenHash } from './facts.ts';
import { type Location, type Locator, mirroredFileOf } from './locator.ts';
import {
  changedOutside,
  copyDisplaced,
  encryptedImport,
  originalKept,
  refusal,
} from './messages.ts';
import type { Mirror, MirrorDeps } from './mirror.ts';

export interface Adoption extends Pick<MirrorDeps, 'keys' | 'isDurable' | 'stamps'> {
  readonly location: Location;
  readonly mirror: Mirror;
  readonly locator: Locator;
  /** The `stateOf` the file if this process has just imported it. */
  readonly imported: string | undefined;
  readonly isOwnFile: boolean;
  /** A command may import thousands of files, and reports them itself. */
  readonly isCommand: boolean | undefined;
  readonly wasAdopted: boolean;
}

type Observation = Omit<Adoption, 'locator' | 'stamps' | 'imported' | 'isCommand'>;

/** Afterwards, the file has the database's stamp. The caller downloads or updates it. */
export function adopt(adoption: Adoption): Promise<void> {
  const { location } = adoption;
  const owner = ownerOf(location);
  const isUnrelated = owner === 'none' || (owner === 'foreign' && !hasData(location.found));
  return isUnrelated ? adoptUnrelated(adoption) : adoptStamped(adoption);
}

/** The facts before any comparison with the database. */
function localFacts({ location, isDurable, isOwnFile, wasAdopted }: Observation): AdoptFacts {
  return {
    occasion: 'adopt',
    ...factsOf(location),
    owner: ownerOf(location),
    content: 'other',
    isAhead: false,
    isCopy: false,
    isOpenElsewhere: false,
    hasKey: location.isEncrypted,
    isDurable,
    isOwnFile,
    wasAdopted,
  };
}

function withLock<T>(
  { location, locator }: Adoption,
  work: (lock: MirrorLock) => T | Promise<T>,
): Promise<T> {
  return withMirrorLock(location.sidecar, locator.limits.timeoutMs, work);
}

/** Compares a file that has a stamp with the database. */
export async function stampedFacts(
  adoption: Observation,
): Promise<{ facts: AdoptFacts; replica: ReplicaState | undefined }> {
  const { location, mirror, keys } = adoption;
  const { sidecar, found } = location;
  const stamp = found.stamp!;
  const facts = { ...localFacts(adoption) };
  let replica: ReplicaState | undefined;
  if (hasData(found) && facts.owner !== 'former') {
    // In this order, another process cannot make the file newer than the replica.
    const hash = writtenHash(location, keys);
    replica = await mirror.catchUp();
    facts.content = compare(location, hash, replica);
    facts.isAhead = stamp.index > replica.index;
    facts.isCopy = sidecar.isCopy;
    if (mirror.isReverted) facts.record = 'reverted';
    if (facts.owner === 'foreign' && (await mirror.cameFrom(stamp))) facts.owner = 'moved';
  }
  return { facts, replica };
}

async function adoptStamped(adoption: Adoption): Promise<void> {
  const { location, mirror, stamps } = adoption;
  const { path, name, sidecar, found } = location;
  const stamp = found.stamp!;
  const { facts, replica } = await stampedFacts(adoption);
  const action = decide(facts);
  if (action === 'refuse-ahead') await recordAhead(adoption);
  if (isRefusal(action)) throw refusal(action, location);
  if (action === 'update') return;
  if (action === 'restamp') {
    await withLock(adoption, (lock) => restamp(sidecar, lock, mirror.file, replica!.index));
    stamps.delete(path);
  } else if (facts.owner !== 'own') await mirror.displace(stamp);
  else if (facts.isCopy) {
    const kept = await mirror.setAside((now) => now.index === stamp.index && sidecar.isCopy);
    if (kept !== null) notice(copyDisplaced(path, name, kept));
  } else {
    // An update compares again under the lock, and then sets the file aside. Another process may have been writing it.
    mirror.isAdopted = true;
    await mirror.refresh(false);
  }
}

function compare(location: Location, hash: string | null, replica: ReplicaState): Content {
  const { relation, record, found, sidecar } = location;
  if (hash === replica.hash) return 'equal';
  const { timeline } = sidecar;
  const file = { index: found.stamp!.index, hash, timeline, wasAhead: record?.wasAhead };
  return relation === 'own' && isAncestor(file, replica) ? 'older' : 'other';
}

/** Without timelines, the file would look merely outdated once other instances have written enough. */
async function recordAhead(adoption: Adoption): Promise<void> {
  const { path, sidecar } = adoption.location;
  await withLock(adoption, () => {
    const record = sidecar.readRecord();
    if (record?.state === stateOf(path)) sidecar.writeRecord({ ...record, wasAhead: true });
  }).catch(() => {
    // The refusal matters more than a disk that cannot be written.
  });
}

async function adoptUnrelated(adoption: Adoption): Promise<void> {
  const { location, locator, imported } = adoption;
  const { path, name } = location;
  const state = stateOf(path);
  const label = state === imported ? undefined : await importedAs(adoption);
  // An import sets its mark before it commits.
  const unfinished = unfinishedImports(locator.host.client, name);
  const isCertain = !label || (await locator.read((options) => unfinished.get(options))) === 0;
  try {
    await displace({ ...adoption, isDurable: adoption.isDurable && isCertain }, state, label);
  } catch (error) {
    // The caller continues after an error of the disk, which would hide the conflict.
    const isUnknown = label === null && inspect(path).kind === 'ordinary';
    throw isUnknown && !hasCode(error, 'CONFIG_INVALID')
      ? refusal('refuse-unknown', location)
      : error;
  }
}

/** `label` is null unless the database has imported the file as it was in `state`. */
async function displace(adoption: Adoption, state: string, label?: string | null): Promise<void> {
  const { location } = adoption;
  const { path, sidecar } = location;
  const file = mirroredFileOf(location);
  if (location.found.kind !== 'missing') expectWritable(path);
  await withLock(adoption, async () => {
    const lockedState = stateOf(path);
    const found = inspect(path);
    // Another process on this machine may have been faster.
    if (isSameOrigin(found.stamp, file)) return;
    const facts: AdoptFacts = {
      ...localFacts({ ...adoption, location: { ...location, found, relation: 'other' } }),
      content: label !== null && lockedState === state ? 'imported' : 'other',
      isOpenElsewhere: hasData(found) && (await hasOtherReaders(path)),
    };
    const action = decide(facts);
    if (isRefusal(action)) throw refusal(action, location);
    if (hasData(found)) await expectNoWalUser(path);
    const keeps = action === 'set-aside';
    const place = (isInPlace: boolean): string | null => {
      if (stateOf(path) !== lockedState) throw changedOutside(path, file.name);
      return placeMarker(sidecar, file, keeps || 'nothing', label ?? undefined, isInPlace);
    };
    // With a key, not even a temporary copy may be made.
    const isErased = !keeps && facts.hasKey && hasData(found);
    const kept = isErased ? place(!sidecar.isHeld) : await withCopy(sidecar, keeps, place);
    report(adoption, facts, kept);
  });
}

function report(adoption: Adoption, facts: AdoptFacts, kept: string | null): void {
  const { location, locator, imported } = adoption;
  const { path, name, record } = location;
  if (facts.isOpenElsewhere)
    notice(`another program has ${path} open. Stop it: its writes cannot reach the cluster`);
  if (adoption.isCommand) return;
  if (facts.content !== 'imported') {
    if (record?.content !== undefined && !facts.hasKey)
      notice(`${path} was missing or empty, so it is downloaded again from the database ${name}`);
  } else if (facts.hasKey) {
    if (kept === null && !facts.isOwnFile) notice(encryptedImport(path, name));
  } else if (kept !== null)
    notice(originalKept(location, kept, imported !== undefined, locator.host.exportArguments));
}

/** A label for a file that the database has imported before, or null for any other. */
async function importedAs({ location, locator, keys }: Adoption): Promise<string | null> {
  const { path, name, cluster, found } = location;
  const { stamp } = found;
  if (!hasData(found)) return null;
  if (stamp?.cluster === cluster) {
    const renamed = renamedMark(locator.database(name), stamp.database);
    if ((await locator.read((options) => renamed.get(options))) === 1) return `${stamp.database}`;
  }
  const state = stateOf(path);
  const local = await openLocalFile(path, keys).catch(() => null);
  if (local === null) return null;
  const fingerprint = await fingerprintOf(local.file, local.wal)
    .catch((error) => {
      // Another process on this machine may have overwritten it with the marker.
      if (stateOf(path) === state) throw error;
      return null;
    })
    .finally(() => local.close());
  if (fingerprint === null) return null;
  const mark = importedMark(locator.database(name), fingerprint);
  return (await locator.read((options) => mark.get(options))) === 1 ? fingerprint : null;
}
