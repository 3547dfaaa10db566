/** How large the slices of an import are, how many are on their way at once, and which ones an import that goes on need not send. */
import { ByteWriter } from '../../wire/bytes.ts';
import { crc32c } from '../../wire/crc32c.ts';
import { QuorliteError } from '../../wire/error.ts';
import { type Load, STEP } from '../../wire/import-steps.ts';
import type { Cluster, Unfinished } from '../cluster.ts';
import type { RoutedStep } from './steps.ts';

/** A slice is applied in some milliseconds; other writes wait for those that are on their way. */
const SLICE_BYTES = 256 * 1024;
const SLICE_ROWS = 2000;
const IN_FLIGHT = 3;

/** A request, and the rows of all up to it. */
export interface Slice extends Load {
  readonly rows: number;
}

/** The same steps give the same slices. `checksum` is that of the schema. */
export async function* slicesOf(
  steps: AsyncIterable<RoutedStep>,
  id: string,
  checksum: number,
  entryBytes: number,
): AsyncGenerator<Slice> {
  const most = Math.min(SLICE_BYTES, entryBytes / 4);
  const out = { staged: new ByteWriter(), deferred: new ByteWriter() };
  let [slice, rows, rowsBefore] = [0, 0, 0];
  function cut(): Slice {
    const [staged, deferred] = [out.staged.take(), out.deferred.take()];
    checksum = crc32c(
      deferred,
      0,
      deferred.length,
      ~crc32c(staged, 0, staged.length, checksum) >>> 0,
    );
    rowsBefore = rows;
    return { type: 'load', id, slice: ++slice, checksum, staged, deferred, rows };
  }

  for await (const { route, step, rows: count } of steps) {
    const held = out.staged.length + out.deferred.length;
    const bytes = step.type === 'rows' ? step.bytes.length : 3 * step.sql.length;
    if (held > 0 && (held + bytes > most || rows - rowsBefore >= SLICE_ROWS)) yield cut();
    STEP.write(out[route], step);
    rows += count;
  }
  yield cut();
}

/** Sends the slices that the cluster has not got, and counts all. */
export async function sendSlices(
  cluster: Cluster,
  slices: AsyncIterable<Slice>,
  got: Pick<Unfinished, 'slices' | 'checksum'>,
  onLoaded: (rows: number) => void,
): Promise<{ slices: number; resumedRows: number }> {
  const flying: { readonly slice: Slice; readonly failure: Promise<unknown> }[] = [];
  async function land(): Promise<void> {
    const { slice, failure } = flying.shift()!;
    const error = await failure;
    // After a change of the leader it may have overtaken the one before it.
    if (error instanceof QuorliteError && error.code === 'CONFLICT') await cluster.send(slice);
    else if (error !== null) throw error;
    onLoaded(slice.rows);
  }

  const sent = { slices: 0, resumedRows: 0 };
  for await (const slice of slices) {
    sent.slices = slice.slice;
    if (slice.slice === got.slices && slice.checksum !== got.checksum) throw cannotGoOn();
    if (slice.slice <= got.slices) sent.resumedRows = slice.rows;
    else {
      if (flying.length === IN_FLIGHT) await land();
      flying.push({
        slice,
        failure: cluster.send(slice).then(
          () => null,
          (error: unknown) => error,
        ),
      });
    }
  }
  while (flying.length > 0) await land();
  if (sent.slices < got.slices) throw cannotGoOn();
  return sent;
}

/** The error for an unfinished import that has loaded something else than this one would. */
export function cannotGoOn(): QuorliteError {
  return new QuorliteError(
    'CONFLICT',
    'the unfinished import of this input was started with different options, settings or tables',
    {
      retryable: false,
      hint: 'use the same options, or start over with `restart`',
    },
  );
}
