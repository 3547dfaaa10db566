/**
 * Takes the place of a member's HTTP routes for users, in front of the real gate and guard. A connection carries one
 * request and its response:
 *
 *     request   text subject, text route, blob body
 *     response  u8 1, blob body; or u8 0, error
 */
import { NodeGate } from '../../../api/access/authentication.ts';
import type { Caller } from '../../../api/access/contract.ts';
import { DEFAULT_LIMITS } from '../../../config/limits.ts';
import type { Callback } from '../../../node/contract.ts';
import { writeOf } from '../../../node/writes/encode-command.ts';
import { restarting } from '../../../util/deadline.ts';
import { QuorliteError } from '../../../util/error.ts';
import { ByteReader, ByteWriter } from '../../../wire/bytes.ts';
import { encodeOutcome, writeError } from '../../../wire/result.ts';
import { explained } from '../cluster/virtual-clients.ts';
import { SECRET, urlOf, type VirtualNode } from '../cluster/virtual-node.ts';
import type { VirtualRuntime } from '../virtual/contract.ts';

export type Route = 'pull' | 'write';

export const PULL_WAIT_MS = 25_000;
const WRITE_MS = 5000;
/** In seconds, and later than any simulated clock. */
const EXPIRY = 4_000_000_000;

export function syncUrl(node: number): string {
  return `${urlOf(node)}/v1/sync`;
}

/** `sent` receives every response. */
export function serveUsers(
  runtime: VirtualRuntime,
  { service, inside }: VirtualNode,
  databaseName: string,
  sent: (subject: string, frame: Uint8Array) => void,
): void {
  const { platform } = runtime;
  const gate = new NodeGate({
    service: explained(service, runtime),
    platform,
    limits: DEFAULT_LIMITS,
    secret: SECRET,
    jwt: {
      jwksUrl: '',
      issuer: 'simulator',
      audience: 'simulator',
      claim: 'quorlite',
      rights: ['sync'],
      defaultGrant: { rights: ['sync'], databases: [databaseName] },
      // WebCrypto is not deterministic, so a token has its subject in place of a signature.
      verify: async (token) => ({ sub: token.split('.')[2]!, exp: EXPIRY }),
    },
  });

  function handle(caller: Caller, input: ByteReader, done: Callback<Uint8Array>): () => void {
    const route = input.text();
    const body = input.blob();
    const database = inside.replica.stateMachine.databases.find(databaseName)?.database.id;
    if (database === undefined) {
      done(new QuorliteError('NOT_READY', 'this node lacks the database'), null);
      return () => {};
    }
    if (route === 'pull') return caller.pull!({ database, body, waitMs: PULL_WAIT_MS }, done);
    return caller.service.write(
      { ...writeOf(body), database, ...restarting(WRITE_MS) },
      (outcome) => (outcome.ok ? done(null, encodeOutcome(outcome)) : done(outcome.error, null)),
    );
  }

  runtime.listen(syncUrl(service.id), (link) => {
    let cancel: (() => void) | undefined;
    return {
      opened() {},
      closed: () => cancel?.(),
      async message(request) {
        const input = new ByteReader(request);
        const subject = input.text();
        const caller = await gate.admit(`eyJ.e30.${subject}`);
        const respond: Callback<Uint8Array> = (error, body) => {
          const out = new ByteWriter();
          out.u8(error ? 0 : 1);
          if (error) writeError(out, error);
          else out.blob(body!);
          sent(subject, out.view());
          link.send(out.view());
          link.close();
        };
        platform.timers.soon(() => {
          cancel = handle(caller, input, respond);
        });
      },
    };
  });
}
