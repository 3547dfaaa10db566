/** A dispatcher that is created asynchronously on the first call, as TLS requires. */
import { asQuorliteError } from '../../util/error.ts';
import { clientClosed } from '../abort.ts';
import type { CallLimits } from '../driver.ts';
import type { Call } from './calls.ts';
import type { Dispatching } from './dispatcher.ts';

export class DeferredDispatcher implements Dispatching {
  readonly #load: () => Promise<Dispatching>;
  readonly #waiting: { readonly call: Call; readonly limits: CallLimits }[] = [];
  #loaded: Dispatching | null = null;
  #loading: Promise<void> | null = null;
  #closed = false;

  /** `load` is called again after a failure. */
  constructor(load: () => Promise<Dispatching>) {
    this.#load = load;
  }

  submit(call: Call, limits: CallLimits): void {
    if (this.#loaded !== null) {
      this.#loaded.submit(call, limits);
    } else if (this.#closed) {
      call.fail(clientClosed('not-applied'));
    } else {
      this.#waiting.push({ call, limits });
      this.#loading ??= this.#begin();
    }
  }

  async #begin(): Promise<void> {
    try {
      const loaded = await this.#load();
      // A call that completes synchronously may submit another.
      for (let next = this.#waiting.shift(); next; next = this.#waiting.shift()) {
        loaded.submit(next.call, next.limits);
      }
      this.#loaded = loaded;
    } catch (error) {
      this.#loading = null;
      const failure = asQuorliteError(error, 'not-applied');
      for (const { call } of this.#waiting.splice(0)) call.fail(failure);
    }
  }

  /** A stream can be abandoned only after it has opened, so the dispatcher exists. */
  abandon(call: Call): void {
    this.#loaded?.abandon(call);
  }

  async close(): Promise<void> {
    this.#closed = true;
    await this.#loading;
    await this.#loaded?.close();
  }
}
