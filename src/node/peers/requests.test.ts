import { expect, test } from 'vitest';
import { QuorliteError } from '../../util/error.ts';
import { PeerRequests } from './requests.ts';

test.each([
  ['stop', (requests: PeerRequests) => requests.stop(new QuorliteError('SHUTTING_DOWN', 'stops'))],
  ['lost', (requests: PeerRequests) => requests.lost(2)],
  ['expire', (requests: PeerRequests) => requests.expire()],
])('%s terminates even if the caller retries on every failure', (_, fail) => {
  const requests = new PeerRequests(
    () => true,
    () => 0,
  );
  let failures = 0;
  function ask(): void {
    requests.ask(2, { op: 'status' }, 0, () => ++failures < 100 && ask());
  }
  ask();
  fail(requests);
  expect(failures).toBe(1);
});
