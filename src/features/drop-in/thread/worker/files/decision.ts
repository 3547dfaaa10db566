/**
 * Decides what happens to the file at a database's path, whether it is plain or encrypted. Callers observe the facts and
 * perform the action. No action may discard the only copy of any data.
 */

/** `none`: missing or empty. `marker`: a stamp without data. `encrypted`: a marker with an encrypted copy. */
export type FileKind = 'none' | 'marker' | 'ordinary' | 'mirror' | 'encrypted';

/** The database that the file's stamp names. */
export type Owner =
  /** The database of this path. */
  | 'own'
  /** The file has no stamp, or is a copy from another path. */
  | 'none'
  /** One that an operator has deleted or replaced. */
  | 'former'
  /** The one in another cluster that this database was moved from. */
  | 'moved'
  /** Any other of another cluster. */
  | 'foreign';

/** How the file compares with the sidecar's record of it. */
export type RecordState =
  | 'none'
  | 'matches'
  /** Its size or time differs, or it has a journal. */
  | 'touched'
  /** An older copy has replaced it. */
  | 'reverted';

/** How the file's data compares with the database. For a file with a stamp, this is the data that was last written to it. */
export type Content =
  | 'equal'
  /** Known to be an earlier state of the database. */
  | 'older'
  /** The database has imported exactly this file. */
  | 'imported'
  | 'other';

export interface FileFacts {
  readonly file: FileKind;
  readonly record: RecordState;
  /** Whether a `-wal` or `-journal` with data is beside it. */
  readonly hasJournal: boolean;
}

/** The application has deleted the database that the file's stamp names, perhaps on another machine. */
export interface LookupFacts extends FileFacts {
  readonly occasion: 'lookup';
  /** Whether it was copied here together with its sidecar. */
  readonly isCopy: boolean;
  /** Whether the deleted database may have lacked some of its writes, as after a rollback of the disks. */
  readonly mayHaveLostWrites: boolean;
}

/** The application opens the path. */
export interface OpenFacts {
  readonly occasion: 'open';
  readonly file: FileKind;
  readonly owner: Owner;
  readonly hasDatabase: boolean;
  /** `read-in-place` is a read-only open of a file that is not declared, and needs no conversion. */
  readonly access: 'write' | 'read' | 'read-in-place';
  /** Whether it is neither replicated nor local. */
  readonly isUndeclared: boolean;
  readonly hasHardLink: boolean;
}

interface ComparedFacts extends FileFacts {
  readonly owner: Owner;
  readonly content: Content;
  /** Whether the log index in its stamp is beyond the replica's. */
  readonly isAhead: boolean;
  readonly hasKey: boolean;
  /** False if the databases end with this process, or the file's import may not have finished. */
  readonly isDurable: boolean;
}

/** The file is about to be used as the mirror of an existing database. The replica has every acknowledged write. */
export interface AdoptFacts extends ComparedFacts {
  readonly occasion: 'adopt';
  readonly isCopy: boolean;
  /** Whether this process has already had the database's mirror at this path. */
  readonly wasAdopted: boolean;
  /** Whether the application has just written the file itself. */
  readonly isOwnFile: boolean;
  readonly isOpenElsewhere: boolean;
}

/** An adopted file is about to be written. The replica may lag behind that of another process. */
export interface UpdateFacts extends ComparedFacts {
  readonly occasion: 'update';
}

export type Facts = LookupFacts | OpenFacts | AdoptFacts | UpdateFacts;

/** The call fails, and neither the file nor the database changes. */
export type Refusal =
  | 'refuse-ahead'
  | 'refuse-changed'
  | 'refuse-dropped'
  | 'refuse-foreign'
  | 'refuse-journal'
  | 'refuse-linked'
  | 'refuse-orphan'
  | 'refuse-removed'
  | 'refuse-undeclared'
  | 'refuse-unknown';

export type Action =
  | Refusal
  | 'leave'
  | 'read-in-place'
  /** Creates an empty database, unless there is one. */
  | 'create'
  /** Copies the file into the database, unless that has ever had a table. */
  | 'import'
  /** Writes the database's pages over the file's. A mirror is first verified against its record. */
  | 'update'
  /** Changes only the stamp. */
  | 'restamp'
  /** Moves the file and its journals into the sidecar, and downloads the database if there is one. */
  | 'set-aside'
  /** Discards the file and its journals, and downloads the database. */
  | 'replace'
  /** Deletes the file and its sidecar. */
  | 'remove';

export function decide(facts: Facts): Action {
  switch (facts.occasion) {
    case 'lookup':
      return atLookup(facts);
    case 'open':
      return atOpen(facts);
    case 'adopt':
      return atAdoption(facts);
    case 'update':
      return atUpdate(facts);
  }
}

export function isRefusal(action: Action): action is Refusal {
  return action.startsWith('refuse-');
}

function hasData(file: FileKind): boolean {
  return file !== 'none' && file !== 'marker';
}

function atLookup({ file, record, isCopy, mayHaveLostWrites }: LookupFacts): Action {
  if (!hasData(file)) return 'remove';
  const isBackup = record === 'none' || record === 'reverted' || isCopy;
  if (isBackup) return 'leave';
  return mayHaveLostWrites ? 'set-aside' : 'remove';
}

function atOpen(facts: OpenFacts): Action {
  const { file, owner, hasDatabase, access, isUndeclared } = facts;
  const hadDatabase = owner !== 'none' || file === 'marker';
  if (isUndeclared && (hasDatabase || hadDatabase)) return 'refuse-dropped';
  if (hadDatabase && !hasDatabase) return 'refuse-orphan';
  if (owner !== 'none') return 'leave';
  // If there is a database, the file may be the stale template of an image.
  if (access === 'read-in-place' && !hasDatabase) return 'read-in-place';
  if (isUndeclared) return 'refuse-undeclared';
  if (access === 'write' && !hasDatabase && facts.hasHardLink) return 'refuse-linked';
  return hasData(file) ? 'import' : 'create';
}

function atAdoption(facts: AdoptFacts): Action {
  const { file, owner, record, content } = facts;
  if (owner === 'former') return 'set-aside';
  if (!hasData(file)) {
    if (owner === 'own') return 'update';
    if (facts.wasAdopted) return 'refuse-removed';
    return facts.hasJournal ? 'set-aside' : 'replace';
  }
  if (owner === 'none') return forUnstamped(facts);
  // A mirror of another history, as after a restore of the whole cluster, can continue only with the same content.
  const isIdentical = content === 'equal' && record === 'matches';
  if (owner === 'moved') return isIdentical ? 'restamp' : 'set-aside';
  if (owner === 'foreign') return isIdentical ? 'restamp' : 'refuse-foreign';
  if (record === 'reverted') return 'refuse-changed';
  if (facts.isAhead) return isIdentical ? 'restamp' : 'refuse-ahead';
  if (content === 'equal') return 'update';
  // A copy may be a backup that the operator means to restore.
  return content === 'older' && !facts.isCopy ? 'update' : 'set-aside';
}

function forUnstamped(facts: AdoptFacts): Action {
  // An imported file that returns while this process runs is meant to reset the database.
  if (facts.content !== 'imported' || facts.wasAdopted)
    return facts.record === 'none' ? 'refuse-unknown' : 'refuse-changed';
  if (facts.isOpenElsewhere) return 'set-aside';
  // No unencrypted copy may stay.
  if (facts.hasKey && facts.isDurable) return 'replace';
  return facts.isOwnFile && !facts.hasJournal ? 'replace' : 'set-aside';
}

function atUpdate(facts: UpdateFacts): Action {
  const { file, record, content, hasKey, hasJournal } = facts;
  if (file === 'none') return 'refuse-removed';
  if (facts.owner !== 'own' || record === 'reverted') return 'refuse-changed';
  if (hasJournal && !hasKey) return 'refuse-journal';
  if (file === 'marker') {
    if (!hasKey) return 'update';
    // A crash may have left unencrypted remains of the imported file.
    return hasJournal && !(content === 'imported' && facts.isDurable) ? 'set-aside' : 'replace';
  }
  const changesFormat = hasKey !== (file === 'encrypted');
  // Another process on this machine was faster.
  if (facts.isAhead && !(changesFormat && content === 'equal')) return 'leave';
  // The cluster may have lost its writes.
  if (content !== 'older' && content !== 'equal') return 'set-aside';
  if (!hasKey || !changesFormat) return 'update';
  return record === 'matches' && !hasJournal ? 'replace' : 'set-aside';
}
