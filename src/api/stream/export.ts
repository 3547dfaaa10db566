/** Streams an export to a client, under its flow control. */
import { type Export, openExport } from '../../dump/export.ts';
import { readForm } from '../../dump/options.ts';
import type { ExportRequest } from '../../node/reads/fresh-export.ts';
import { asQuorliteError } from '../../util/error.ts';
import type { ExportForm } from '../../wire/export-format.ts';
import * as StreamFrame from '../../wire/stream/frames.ts';
import type { DecodedCall } from '../../wire/stream/requests-server.ts';
import { freshnessShape } from '../read-consistency.ts';
import { parseArgument } from './calls.ts';
import type { ConnectedClient, OpenRequests, StartedRequest } from './contract.ts';

/** Sends one chunk per event-loop tick. */
class ExportStream implements StartedRequest {
  readonly bytes: number;
  readonly #requests: OpenRequests;
  readonly #request: number;
  readonly #options: ExportRequest;
  readonly #form: ExportForm;
  #credit: number;
  #cancelOpening: () => void = () => {};
  #source: Export | null = null;
  #scheduled = false;

  constructor(
    requests: OpenRequests,
    request: number,
    options: ExportRequest,
    form: ExportForm,
    bytes: number,
    credit: number,
  ) {
    this.bytes = bytes;
    this.#requests = requests;
    this.#request = request;
    this.#options = options;
    this.#form = form;
    this.#credit = Math.min(credit, requests.context.limits.streamCreditBytes);
  }

  start(): void {
    const { service } = this.#requests.context;
    this.#cancelOpening = openExport(service, this.#options, this.#form, (error, source) => {
      if (!this.#requests.isRunning(this.#request)) source?.close();
      else if (error) this.#requests.fail(this.#request, error);
      else {
        this.#source = source;
        this.#sendSoon();
      }
    });
  }

  credit(bytes: number): void {
    this.#credit = Math.min(this.#credit + bytes, this.#requests.context.limits.streamCreditBytes);
    this.#sendSoon();
  }

  cancel(): void {
    this.#cancelOpening();
    this.#source?.close();
    this.#source = null;
  }

  #sendSoon(): void {
    if (this.#scheduled || this.#credit <= 0 || !this.#source) return;
    this.#scheduled = true;
    this.#requests.context.platform.timers.soon(() => {
      this.#scheduled = false;
      this.#send();
    });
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
      this.cancel();
      this.#requests.finish(this.#request);
    }
  }
}

/** Throws `BAD_REQUEST`. */
export function createExportStream(
  requests: OpenRequests,
  request: number,
  bytes: number,
  { argument, timeoutMs, waitForLongWrites, credit }: DecodedCall,
  client: ConnectedClient,
): StartedRequest {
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
    timeoutMs,
    waitForLongWrites,
    client,
  };
  return new ExportStream(requests, request, options, readForm(form), bytes, credit);
}
