/** Streams an export to a client, under its flow control. */

import { freshnessShape } from '../../../api/read-consistency.ts';
import { parseArgument } from '../../../api/stream/calls.ts';
import type {
  ConnectedClient,
  OpenRequests,
  StartedRequest,
} from '../../../api/stream/contract.ts';
import {
  exportExpired,
  findExport,
  ResumableExport,
} from '../../../api/stream/resumable-exports.ts';
import type { ExportRequest } from '../../../node/reads/fresh-export.ts';
import { deadlineOf } from '../../../util/deadline.ts';
import { asQuorliteError } from '../../../util/error.ts';
import type { ExportForm } from '../../../wire/export-format.ts';
import * as StreamFrame from '../../../wire/stream/frames.ts';
import type { DecodedCall } from '../../../wire/stream/requests.ts';
import { type Export, openExport } from '../export/export.ts';
import { readForm } from '../export/options.ts';

type Source = Export | ResumableExport;
/** A new export, or the position in an interrupted one. */
type Target =
  | { readonly form: ExportForm; readonly isResumable: boolean }
  | { readonly id: unknown; readonly offset: unknown };

/** Sends one chunk per event-loop tick. */
class ExportStream implements StartedRequest {
  readonly bytes: number;
  readonly #requests: OpenRequests;
  readonly #request: number;
  readonly #options: ExportRequest;
  readonly #target: Target;
  #credit: number;
  #cancelOpening: () => void = () => {};
  #source: Source | null = null;
  #scheduled = false;
  #schedule: Export['schedule'];

  constructor(
    requests: OpenRequests,
    request: number,
    options: ExportRequest,
    target: Target,
    bytes: number,
    credit: number,
  ) {
    this.bytes = bytes;
    this.#requests = requests;
    this.#request = request;
    this.#options = options;
    this.#target = target;
    this.#credit = Math.min(credit, requests.context.limits.streamCreditBytes);
  }

  start(): void {
    const { context } = this.#requests;
    const target = this.#target;
    if ('form' in target) {
      this.#cancelOpening = openExport(
        context.service,
        this.#options,
        target.form,
        (error, source) => {
          this.#schedule = source?.schedule;
          if (!this.#requests.isRunning(this.#request)) source?.close();
          else if (error) this.#requests.fail(this.#request, error);
          else this.#begin(target.isResumable ? this.#retain(source!) : source!);
        },
      );
      return;
    }
    // This checks the caller's right to read, and needs no quorum.
    this.#cancelOpening = context.service.whenFresh(
      { ...this.#options, consistency: 'stale' },
      (error) => {
        const found = findExport(context, target.id);
        const mayResume = !error && found?.database === context.service.databaseId;
        if (mayResume && found?.resume(target.offset, () => this.#evict())) this.#begin(found);
        else this.#requests.fail(this.#request, error ?? exportExpired());
      },
    );
  }

  #retain(source: Export): ResumableExport {
    const { context, frames } = this.#requests;
    const retained = new ResumableExport(context, source, () => this.#evict());
    frames.begin(StreamFrame.chunk, this.#request);
    frames.out.text(retained.id);
    frames.end();
    this.#requests.flushSoon();
    return retained;
  }

  #begin(source: Source): void {
    this.#source = source;
    this.#sendSoon();
  }

  #evict(): void {
    if (this.#source === null) return;
    this.#source = null;
    this.#requests.fail(this.#request, exportExpired());
  }

  credit(bytes: number): void {
    this.#credit = Math.min(this.#credit + bytes, this.#requests.context.limits.streamCreditBytes);
    this.#sendSoon();
  }

  cancel(mayResume?: boolean): void {
    const source = this.#source;
    this.#source = null;
    this.#cancelOpening();
    if (mayResume && source instanceof ResumableExport) source.detach();
    else source?.close();
  }

  #sendSoon(): void {
    if (this.#scheduled || this.#credit <= 0 || !this.#source) return;
    this.#scheduled = true;
    const send = (): void => {
      this.#scheduled = false;
      this.#send();
    };
    if (this.#schedule) this.#schedule(send);
    else this.#requests.context.platform.timers.soon(send);
  }

  #send(): void {
    if (!this.#source) return;
    const { frames, context } = this.#requests;
    let chunk: Uint8Array | null;
    try {
      chunk = this.#source.read(context.limits.chunkBytes);
    } catch (error) {
      this.cancel();
      this.#requests.fail(this.#request, asQuorliteError(error, 'not-applied'));
      return;
    }
    // An empty frame would mark the end.
    if (chunk?.length === 0) {
      this.#sendSoon();
      return;
    }
    frames.begin(StreamFrame.chunk, this.#request);
    if (chunk) frames.out.raw(chunk);
    this.#credit -= frames.end();
    if (chunk) {
      this.#requests.flushSoon();
      this.#sendSoon();
    } else {
      this.cancel(true);
      this.#requests.finish(this.#request);
    }
  }
}

/** Throws `BAD_REQUEST`. */
export function createExportStream(
  requests: OpenRequests,
  request: number,
  bytes: number,
  call: DecodedCall,
  client: ConnectedClient,
): StartedRequest {
  const { method, argument, credit } = call;
  const {
    consistency = 'linearizable',
    minIndex = 0,
    history: cluster = '',
    ...form
  } = parseArgument(argument);
  const { history, ...fresh } = freshnessShape.read(
    { consistency, minIndex, history: cluster },
    [],
  );
  const options = {
    consistency: 'linearizable' as const,
    ...fresh,
    history: history || undefined,
    ...deadlineOf(call),
    client,
  };
  const isResumable = method === 'resumableExport';
  const { id, offset } = form;
  const target =
    isResumable && offset !== undefined ? { id, offset } : { form: readForm(form), isResumable };
  return new ExportStream(requests, request, options, target, bytes, credit);
}
