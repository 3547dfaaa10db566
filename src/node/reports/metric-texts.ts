/** The help text of each metric of nodes and observers. Loaded when somebody asks for them. */
import { MODULE_METRICS } from '../../modules/metric-texts.ts';
import { assert } from '../../wire/assert.ts';
import type { Metric } from '../contract.ts';

const HELP: { readonly [name: string]: string } = {
  raft_term: 'Current term',
  raft_is_leader: '1 on the leader',
  raft_has_leader: '1 while a leader is known',
  raft_commit_index: 'Highest committed index known',
  raft_applied_index: 'Last applied index',
  raft_last_index: 'Last index in the log',
  raft_first_index: 'First index still in the log',
  raft_voters: 'Voters',
  raft_learners: 'Learners',
  raft_candidacies_total: 'Elections this node stood in',
  raft_uncommitted_bytes: 'Proposed, not committed',
  apply_backlog_entries: 'Committed, not applied',
  feature_level: 'Feature level in force',
  replica_lag_ms: 'Staleness bound of this node; -1 when unknown',
  writes_pending: 'Writes accepted and not answered',
  reads_pending: 'Reads behind their gate',
  live_queries: 'Different live queries kept',
  live_query_bytes: 'Memory of their results',
  live_query_runs_total: 'Times that the statement of a live query ran',
  inbox_dropped_total: 'Messages of peers dropped for lack of room',
  reads_running: 'Reads beyond their first slice',
  reads_queued: 'Reads waiting to run beyond it',
  reads_in_threads: 'Reads that run in threads',
  reader_threads: 'Threads for long reads',
  reader_thread_crashes_total: 'Threads for long reads that ended by themselves or had to be ended',
  streams_open: 'Open row streams',
  damage_set_aside: '1 while damaged data that peers replaced is kept',
  log_bytes: 'Bytes of log kept',
  log_stalled_ms: 'Age of the oldest unfinished log write',
  checkpoint_bytes: 'Bytes of checkpoints kept',
  checkpoint_index: 'Index of the newest checkpoint',
  snapshot_sent_bytes_total: 'Snapshot bytes sent',
  snapshot_received_bytes_total: 'Snapshot bytes received',
  backup_ok: '0 while backups fail or lag; their status says why',
  backup_index: 'Last index that a restore reaches',
  backup_lag_ms: 'Age of the oldest applied entry that is in no backup',
  backup_copy_age_ms: 'Age of the newest full copy; -1 before the first',
  backup_verified_age_ms:
    'Time since the newest backup was last restored and compared; -1 for never',
  backup_spool_bytes: 'Memory of the log that waits to be shipped',
  backup_failures_total: 'Attempts to back up that failed',
  peers_connected: 'Connected peers',
  peer_frames_sent_total: 'Frames sent to peers',
  peer_frames_received_total: 'Frames received from peers',
  peer_bytes_sent_total: 'Bytes sent to peers',
  peer_bytes_received_total: 'Bytes received from peers',
  peer_frames_dropped_total: 'Frames dropped for lack of room',
  redos_total: 'Entries rolled back and run again around a failed command',
  canonical_runs_total: 'Commands run again on a fresh engine because they met a soft limit',
  entries_in_thread_total: 'Entries that took long and were applied in a thread',
  engine_crashes_total: 'Engine instances replaced after a trap',
  reader_crashes_total: 'Reader instances replaced after a trap',
  engine_bytes: 'Memory of the engine that applies entries',
  reader_bytes: 'Memory of the engines that read',
  page_bytes: 'Database pages held, old versions included',
  pages: 'Pages of the database',
  page_cache_bytes: 'Memory of the page cache (pageCacheBytes)',
  page_cache_misses_total: 'Pages read from disk',
  page_spills_total: 'Pages written to scratch',
  page_scratch_bytes: 'Pages that are in scratch',
  page_scratch_file_bytes: 'Size of the scratch',
  page_image_bytes: 'Pages read in place from checkpoints',
  page_image_files: 'Checkpoint files that pages are read from',
  sessions: 'Open client sessions',
  ...MODULE_METRICS,
  idempotency_keys: 'Idempotency keys kept',
  observer_fed: '1 while a node feeds this observer',
  observer_feeders_total: 'Feeds that began',
  observer_feed_bytes_total: 'Bytes of feed received',
  observer_entries_total: 'Entries applied',
  observer_snapshots_total: 'Snapshots received',
  observer_snapshot_pages_total: 'Pages of snapshots',
  observer_repairs_total: 'Times that pages were put right',
};

/** The metrics with their texts. */
export function withTexts(metrics: readonly Metric[]): Metric[] {
  return metrics.map((metric) => {
    const help = HELP[metric.name.replace('quorlite_', '')];
    assert(help !== undefined, () => `nothing is said of the metric ${metric.name}`);
    return { ...metric, help };
  });
}
