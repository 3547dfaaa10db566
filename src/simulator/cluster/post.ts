/** A write that comes to one node as one over HTTP does: without a session, perhaps with an idempotency key. */
import { sha256 } from '@noble/hashes/sha2.js';
import { ByteWriter } from '../../wire/bytes.ts';
import { QuorliteError } from '../../wire/error.ts';
import { writeOperation } from '../../wire/operation.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import type { PostedWrite } from '../contract.ts';
import type { Run } from '../run.ts';
import type { Machine } from './machine.ts';

/** How much longer than its timeout the caller waits for a node. */
const GRACE_MS = 1000;

/** See `WorkloadContext.post`. */
export function post(run: Run, machine: Machine, write: PostedWrite): Promise<CommandOutcome> {
  const { sql, params, timeoutMs } = write;
  const out = new ByteWriter();
  writeOperation(out, { op: 'execute', sql, params });
  const operation = out.take();
  const hash = sha256(operation).slice(0, 16);
  const key = write.key === undefined ? undefined : { scope: '', key: write.key, hash };
  return new Promise((resolve) => {
    const refuse = (error: QuorliteError): void => resolve({ ok: false, index: 0, error });
    const { node, id } = machine;
    if (node === null) {
      refuse(new QuorliteError('NO_QUORUM', `node ${id} is down`, { outcome: 'not-applied' }));
      return;
    }
    const cancel = run.world.after(timeoutMs + GRACE_MS, () =>
      refuse(new QuorliteError('TIMEOUT', `node ${id} is silent`, { outcome: 'unknown' })),
    );
    // In the node's own turn: one that is paused takes it when it goes on.
    machine.process.platform.timers.soon(() =>
      node.service.write({ operation, key, timeoutMs }, (outcome) => {
        if (machine.node !== node) return;
        cancel();
        resolve(outcome);
      }),
    );
  });
}
