/** What a runtime gives the backups of a node. */
import type { ResolvedBackup } from '../config/backup-config.ts';
import type { Codec, CodecKeys } from './format/codec.ts';
import type { Schedule } from './shipping/schedule.ts';
import type { BackupStore } from './stores/contract.ts';
import type { StoreOptions } from './stores/open.ts';

/** See the file's comment. */
export interface BackupSetup {
  readonly config: ResolvedBackup;
  readonly schedule: Schedule;
  /** With the configured keys. A Durable Object starts within one turn, and cannot wait for it. */
  readonly codec: Promise<Codec>;
  /** With other keys. */
  createCodec(keys: CodecKeys): Promise<Codec>;
  /** Of the parts of a copy, of which a few are in memory at a time. */
  readonly partBytes?: number;
  openStore(options: Pick<StoreOptions, 'signal' | 'patienceMs'>): BackupStore;
}
