/**
 * Observes the runtime's reports of unhandled rejections, without changing how it reacts to them. Only the runtime knows
 * whether an `async` function caught an error.
 */

type Listener = (...args: never[]) => void;

/** The `process` of Node.js and Bun. */
interface Process {
  readonly versions?: { readonly node?: string; readonly bun?: string };
  readonly execArgv: readonly string[];
  readonly env: { readonly NODE_OPTIONS?: string };
  on(name: string, listener: Listener): void;
  prependListener(name: string, listener: Listener): void;
  off(name: string, listener: Listener): void;
  listeners(name: string): Listener[];
  emitWarning(message: string, type: string): void;
}

interface Scope {
  readonly process?: Process;
  readonly Bun?: unknown;
  addEventListener?(name: string, listener: Listener): void;
  removeEventListener(name: string, listener: Listener): void;
}

/** Marks our listeners, also those of other copies of this module: the adapters are bundled separately. */
const PASSIVE = Symbol.for('quorlite.passive');
/** Limit on the depth of `cause` chains. */
const WRAPPERS_MAX = 16;
/** The observer of an abandoned transaction is never closed. */
const REASONS_MAX = 10_000;

const observers = new Set<UnhandledRejections>();
/** One subscription serves all observers. Null if there is none, or the runtime reports nothing. */
let unsubscribe: (() => void) | null = null;

/** Collects reports from its creation until `close`. */
export class UnhandledRejections {
  /** The reasons of the promises that still have no handler. */
  readonly reasons: unknown[] = [];
  /** Whether it had to stop early, and may have missed reports. */
  wasInterrupted = false;

  constructor() {
    observers.add(this);
    unsubscribe ??= subscribe(globalThis as unknown as Scope);
  }

  /** The reasons, and the errors that they wrap. */
  errors(): Set<unknown> {
    const found = new Set<unknown>();
    function add(error: unknown, depth: number): void {
      if (error === undefined || found.has(error) || depth > WRAPPERS_MAX) return;
      found.add(error);
      // `meta` is Prisma's.
      const { cause, errors, meta } = Object(error);
      for (const inner of [cause, errors, meta?.driverAdapterError].flat()) add(inner, depth + 1);
    }
    for (const reason of this.reasons) add(reason, 0);
    return found;
  }

  close(): void {
    if (!observers.delete(this) || observers.size > 0) return;
    unsubscribe?.();
    unsubscribe = null;
  }
}

function report(reason: unknown): void {
  for (const { reasons } of observers) if (reasons.length < REASONS_MAX) reasons.push(reason);
}

/** A reported promise got a handler after all. */
function withdraw(promise: Promise<unknown>): void {
  promise.catch((reason) => {
    for (const { reasons } of observers)
      if (reasons.includes(reason)) reasons.splice(reasons.indexOf(reason), 1);
  });
}

function listen(
  listeners: Record<string, Listener>,
  on: Process['on'],
  off: Process['off'],
): () => void {
  const all = Object.entries(listeners);
  for (const [name, listener] of all) on(name, listener);
  return () => {
    for (const [name, listener] of all) off(name, listener);
  };
}

function subscribe(scope: Scope): (() => void) | null {
  // Deno and workerd imitate `process`, and Bun never dispatches the event.
  if (scope.addEventListener === undefined || scope.Bun !== undefined)
    return scope.process?.versions?.node ? subscribeToProcess(scope.process) : null;
  return listen(
    {
      unhandledrejection: ({ reason }: { reason: unknown }) => report(reason),
      rejectionhandled: ({ promise }: { promise: Promise<unknown> }) => withdraw(promise),
    },
    (name, listener) => scope.addEventListener!(name, listener),
    (name, listener) => scope.removeEventListener(name, listener),
  );
}

/** A listener for `unhandledRejection` would prevent the default crash, so ours exists beside the application's, or relays. */
function subscribeToProcess(host: Process): () => void {
  const EVENT = 'unhandledRejection';
  const flags = [host.env.NODE_OPTIONS, ...host.execArgv].join(' ');
  const mode = /.*--unhandled[-_]rejections[= ]([\w-]+)/.exec(flags)?.[1];
  const passive = <L extends Listener>(listener: L): L => Object.assign(listener, { [PASSIVE]: 1 });
  const hasOwn = (name: string): boolean => host.listeners(name).some((one) => !(PASSIVE in one));
  const isHarmless = (): boolean => mode === 'warn' || mode === 'none' || hasOwn(EVENT);
  // These raise no exception to monitor. They set the exit code, and keep running at least for a while.
  const mustRelay = host.versions?.bun !== undefined || mode === 'warn-with-error-code';

  const onRejection = passive((reason: unknown) => {
    report(reason);
    if (!mustRelay || isHarmless()) return;
    for (const observer of observers) {
      observer.wasInterrupted = true;
      observer.close();
    }
    // Without our listener, this gets the default reaction.
    void Promise.reject(reason);
  });
  function update(isWanted: boolean = mustRelay || isHarmless()): void {
    if (isWanted !== host.listeners(EVENT).includes(onRejection))
      host[isWanted ? 'prependListener' : 'off'](EVENT, onRejection);
  }
  update();
  const stop = listen(
    {
      uncaughtExceptionMonitor: (error: unknown) => report(error),
      rejectionHandled: passive((promise: Promise<unknown>) => {
        withdraw(promise);
        // Any listener suppresses the runtime's own warning.
        if (!hasOwn('rejectionHandled'))
          host.emitWarning('A rejection was handled late', 'PromiseRejectionHandledWarning');
      }),
      newListener: (name: string, added: Listener) =>
        name === EVENT && !(PASSIVE in added) && update(true),
      removeListener: (name: string) => name === EVENT && update(),
    },
    (name, listener) => host.on(name, listener),
    (name, listener) => host.off(name, listener),
  );
  return () => {
    stop();
    update(false);
  };
}
