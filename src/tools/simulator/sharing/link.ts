/** A user's link to the endpoints of the members, over the virtual network and with faults of its own. */

import type { SyncLink } from '../../../features/devices/sharing/device/link.ts';
import { type PullSummary, readPartHead } from '../../../features/devices/sharing/wire/pull.ts';
import type { Callback } from '../../../node/contract.ts';
import { QuorliteError } from '../../../util/error.ts';
import { ByteReader, ByteWriter } from '../../../wire/bytes.ts';
import { readJsonText } from '../../../wire/json-text.ts';
import { readError } from '../../../wire/result.ts';
import type { WorkloadContext } from '../contract.ts';
import type { VirtualRuntime } from '../virtual/contract.ts';
import type { Random } from '../virtual/random.ts';
import { PULL_WAIT_MS, type Route, syncUrl } from './endpoint.ts';

/** A `lossy` link loses responses, and delivers uploads again later. */
export type LinkQuality = 'good' | 'slow' | 'lossy' | 'offline';

const TIMEOUT_MS = 8000;

export class VirtualSyncLink implements SyncLink {
  readonly subject: string;
  readonly status = null;
  quality: LinkQuality = 'good';
  readonly #context: WorkloadContext;
  readonly #runtime: VirtualRuntime;
  readonly #random: Random;

  constructor(context: WorkloadContext, runtime: VirtualRuntime, random: Random, subject: string) {
    this.#context = context;
    this.#runtime = runtime;
    this.#random = random;
    this.subject = subject;
  }

  pull(request: Uint8Array, waits: boolean, done: Callback<Uint8Array>): () => void {
    return this.#send('pull', request, TIMEOUT_MS + (waits ? PULL_WAIT_MS : 0), (error, part) => {
      if (part) this.#countKinds(part);
      done(error, part);
    });
  }

  #countKinds(part: Uint8Array): void {
    const input = new ByteReader(part);
    readPartHead(input);
    input.blob();
    if (input.remaining === 1) return;
    const { missing, replaced, stale, update } = readJsonText<PullSummary>(input);
    if (missing) this.#context.count('missing sections');
    if (replaced.length > 0) this.#context.count('replaced sections');
    if (stale) this.#context.count('stale buckets');
    if (update) this.#context.count('updated rules');
  }

  upload(operation: Uint8Array, done: Callback<Uint8Array>): () => void {
    if (this.quality === 'lossy') {
      this.#runtime.platform.timers.after(this.#random.pick([1, 100, 1500]), () => {
        this.#context.count('repeated uploads');
        this.write(operation, () => {});
      });
    }
    return this.write(operation, done);
  }

  /** Sends an operation once. */
  write(operation: Uint8Array, done: Callback<Uint8Array>): () => void {
    return this.#send('write', operation, TIMEOUT_MS, done);
  }

  wake(): void {}

  close(): void {}

  /** Each request goes to a random member, as through a load balancer, so it often meets one that lags. */
  #send(route: Route, body: Uint8Array, timeoutMs: number, done: Callback<Uint8Array>): () => void {
    const { timers } = this.#runtime.platform;
    const out = new ByteWriter();
    out.text(this.subject);
    out.text(route);
    out.blob(body);
    const timer = timers.after(timeoutMs, () => fail('no response'));
    const link = this.#runtime.dialer.dial(syncUrl(this.#random.pick(this.#context.nodes)), {
      opened: () => (this.quality === 'offline' ? fail('offline') : link.send(out.view())),
      closed: fail,
      message: (frame) => {
        if (this.quality === 'lossy' && this.#random.chance(0.4)) {
          this.#context.count('lost responses');
          fail('the response was lost');
          return;
        }
        cancel();
        const input = new ByteReader(frame);
        if (input.u8() === 1) done(null, input.blob());
        else done(readError(input), null);
      },
    });

    function cancel(): void {
      timers.cancel(timer);
      link.close();
    }

    function fail(reason: string): void {
      cancel();
      done(new QuorliteError('TIMEOUT', reason, { outcome: 'unknown' }), null);
    }

    return cancel;
  }
}
