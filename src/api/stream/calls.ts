import { settingsAtLevel } from '../../state-machine/settings.ts';
import { asQuorliteError, type QuorliteError } from '../../wire/error.ts';
import * as StreamFrame from '../../wire/stream-frames.ts';
import type { DecodedCall } from '../../wire/stream-service.ts';
import type { OpenRequests } from './contract.ts';

export type Answer = (error: QuorliteError | null, value: unknown) => void;

/** Returns a callback that sends a call's result as JSON. */
export function answerOf(requests: OpenRequests, request: number): Answer {
  return (error, value) => {
    if (!requests.isRunning(request)) return;
    if (error) requests.fail(request, error);
    else reply(requests, request, value);
  };
}

export function answerCall(requests: OpenRequests, request: number, call: DecodedCall): boolean {
  const { service } = requests.context;
  const answer = answerOf(requests, request);
  if (call.method === 'ready') service.ready(call.timeoutMs, (error) => answer(error, {}));
  else if (call.method === 'status') answer(null, service.status());
  else if (call.method === 'settings') answer(null, settingsFor(call, service.settings()));
  else return false;
  return true;
}

/** Clients up to release 0.2 send `{}`. Their `migrate check` fails on a setting that it does not know. */
function settingsFor(call: DecodedCall, settings: { readonly [name: string]: number }): object {
  return call.argument === '{}' ? settingsAtLevel(settings, 2) : settings;
}

function reply(requests: OpenRequests, request: number, value: unknown): void {
  const { frames } = requests;
  frames.begin(StreamFrame.reply, request);
  try {
    frames.out.text(JSON.stringify(value));
  } catch (error) {
    frames.cancel();
    requests.fail(request, asQuorliteError(error));
    return;
  }
  frames.end();
  requests.finish(request);
}
