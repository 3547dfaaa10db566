/** Sizes, counts and thresholds of the storage layer. */

/** Size of a log segment. It is zero-filled once, then reused. */
export const LOG_SEGMENT_BYTES: number = 8 * 1024 * 1024;
/**
 * Size of a new log's first segment, which is small because the startup waits for it. In-memory
 * folders use it for all segments.
 */
export const LOG_FIRST_SEGMENT_BYTES: number = 256 * 1024;
export const LOG_SEGMENT_BYTES_MIN: number = 4096;
/** Maximum number of spare segments. */
export const LOG_SPARES_MAX: number = 4;
/** Bytes of zeros written per slice while a segment is prepared in the background. */
export const ZERO_SLICE_BYTES: number = 256 * 1024;
/** Bytes of a batch or a new segment that are written per event-loop iteration. */
export const LOG_SLICE_BYTES: number = 1024 * 1024;
/** Largest batch buffer that is retained between batches. */
export const LOG_BUFFER_KEEP_BYTES: number = 1024 * 1024;

/** After a sync that takes longer than this, syncs run off the event loop (rule P10). */
export const SLOW_SYNC_MS: number = 20;
/** Consecutive fast syncs after which syncs run on the event loop again. */
export const HEALTHY_SYNCS: number = 16;
/** On a disk with longer syncs, checkpoints sync off the event loop too, and timeouts grow (rules P10, P12). */
export const SLOW_DISK_MS: number = 100;

/** Bytes that one checksum of a checkpoint file covers; also the piece of work done per slice. */
export const CHECKPOINT_BLOCK_BYTES: number = 256 * 1024;
/**
 * Bytes of the newest checkpoint files that are fully verified at startup. The rest is verified in
 * the background.
 */
export const CHECKPOINT_START_BYTES: number = 64 * 1024 * 1024;
/** Bytes of a checkpoint file written between two syncs, which bounds the duration of each. */
export const CHECKPOINT_SYNC_BYTES: number = 2 * 1024 * 1024;
/** Free disk space that checkpoints and snapshots leave for the log: one segment, and a margin. */
export const CHECKPOINT_RESERVE_BYTES: number = LOG_SEGMENT_BYTES + 2 * CHECKPOINT_SYNC_BYTES;

/** Less reclaimable disk space than this is never worth extra writes. */
export const RECLAIM_MIN_BYTES: number = 4 * 1024 * 1024;

/** Share of the base's bytes that the deltas may reach before they are merged into it. */
export const CHECKPOINT_DELTA_SHARE: number = 0.5;
/** Number of similar-sized files that are merged into one. Also the size ratio between levels. */
export const CHECKPOINT_FAN_IN: number = 4;
/** Checkpoint files below this size are level 0. */
export const CHECKPOINT_LEVEL_BYTES: number = 1024 * 1024;
/** Page index entries per read. */
export const INDEX_PAGES_PER_READ: number = 4096;
/** Larger manifests are rejected before any allocation. */
export const MANIFEST_BYTES_MAX: number = 64 * 1024 * 1024;
/** Entries of a module's section written per slice. */
export const SECTION_ENTRIES_PER_SLICE: number = 2048;

export const IDENTITY_BYTES_MAX: number = 1024 * 1024;

/** Garbage collection steps that each write to a `VersionedMap` performs. */
export const VERSIONED_MAP_SWEEP: number = 4;
/** Idle time after which the log writes a claim that its last record is synced. */
export const LOG_CLAIM_MS: number = 5;
/** Without a free descriptor for its next segment, the log retries at this interval. */
export const LOG_SHORTAGE_RETRY_MS: number = 50;
/** The log fails if a batch has waited this long for a descriptor. */
export const LOG_SHORTAGE_MS: number = 30_000;

/** The file for pages that are evicted from the cache. */
export const SCRATCH_FILE: string = 'pages.scratch';
/** Maximum pages per write to the scratch file. */
export const GATHER_PAGES: number = 64;

/** Bytes of a log entry per row in Durable Object storage: half of its limit for a value. */
export const ROW_PART_BYTES: number = 1024 * 1024;
/** Log entries share a row up to this size. It fits one page of the object's SQLite, so rewriting it costs no more I/O than an insert. */
export const ROW_PACK_BYTES: number = 4000;
/** Maximum rows per log entry. */
export const ROW_PARTS_MAX: number = 256;
/** Bytes of a file per row. Reading a page reads its whole row. */
export const ROW_CHUNK_BYTES: number = 64 * 1024;

/** The name of a file with log entries that wait for their upload to the backup store. It has their first and last index. */
export const SPOOL_FILE: RegExp = /^backup-(\d+)-(\d+)\.spool$/;
/** The name of a file with compacted log entries that a lagging follower needs. */
export const ARCHIVE_FILE: RegExp = /^entries-\d+\.scratch$/;
