/** Encoding of a `Hello`. Later releases append fields, and readers ignore trailing bytes. */

import { badRequest } from '../util/error.ts';
import { ByteReader, ByteWriter } from '../wire/bytes.ts';
import { FIRST_LEVELS, floorRefusal } from '../wire/feature-level.ts';
import type { Hello } from './contract.ts';

const FLAG_RECOVERING = 1;
const FLAG_PRISTINE = 2;
const FLAG_LEARNER = 4;
const FLAG_LARGE = 8;
const FLAG_SERVER = 16;
/** Always set: release 0.7 uses the flow layer only with a peer that has it. */
const FLAG_FLOW = 32;
const FLAG_PRIORITY = 64;
const FLAG_DISK = 128;
const SYNC_MODES = ['durable', 'interval', 'os'] as const;

export function encodeHello(hello: Hello): Uint8Array {
  const out = new ByteWriter(160 + hello.url.length);
  out.uint(hello.cluster);
  out.uint(hello.replica);
  out.uint(hello.node);
  out.text(hello.url);
  out.uint(hello.boot);
  out.u8(
    (hello.recovering ? FLAG_RECOVERING : 0) |
      (hello.pristine ? FLAG_PRISTINE : 0) |
      (hello.role === 'learner' ? FLAG_LEARNER : 0) |
      (hello.large ? FLAG_LARGE : 0) |
      (hello.server ? FLAG_SERVER : 0) |
      (hello.leaderPriority ? FLAG_PRIORITY : 0) |
      (hello.diskMs === undefined ? 0 : FLAG_DISK) |
      FLAG_FLOW,
  );
  out.u8(SYNC_MODES.indexOf(hello.sync));
  out.uint(hello.index);
  out.text(hello.engine);
  out.uint(hello.protocol[0]);
  out.uint(hello.protocol[1]);
  out.uint(hello.nodes.length);
  for (const node of hello.nodes) out.uint(node);
  out.uint(hello.engineBytes ?? 0);
  out.uint(hello.wakeMs ?? 0);
  const { lineage = [] } = hello;
  out.uint(lineage.length);
  for (const mark of lineage) out.uint(mark);
  for (const level of hello.levels) out.uint(level);
  out.text(hello.note ?? '');
  out.uint(hello.messageBytes ?? 0);
  const { engines = [], leaderPriority = 0, diskMs } = hello;
  const hasEngines = engines.length > 0 || leaderPriority > 0 || diskMs !== undefined;
  const hasCpu = hello.cpuMs || hasEngines;
  if (hello.spareBytes !== undefined || hasCpu) out.f64(hello.spareBytes ?? Number.NaN);
  if (hasCpu) out.f64(hello.cpuMs ?? 0);
  if (hasEngines) out.uint(engines.length);
  for (const engine of engines) out.text(engine);
  if (leaderPriority > 0) out.uint(leaderPriority);
  if (diskMs !== undefined) out.uint(diskMs);
  return out.take();
}

/** Throws `BAD_REQUEST` for malformed input. */
export function decodeHello(bytes: Uint8Array): Hello {
  const input = new ByteReader(bytes);
  const cluster = input.uint();
  const replica = input.uint();
  const node = input.uint();
  const url = input.text();
  const boot = input.uint();
  const flags = input.u8();
  const sync = SYNC_MODES[input.u8()];
  if (sync === undefined) throw badRequest('unknown sync mode in hello');
  if (replica === 0) throw badRequest('missing replica ID in hello');
  const index = input.uint();
  const engine = input.text();
  const protocol = [input.uint(), input.uint()] as const;
  const nodes = readList(input, () => input.uint());
  const engineBytes = input.uint();
  const wakeMs = input.uint();
  const lineage = readList(input, () => input.uint());
  // The hello of release 0.1 ends here.
  if (input.remaining === 0) throw badRequest(floorRefusal(node, FIRST_LEVELS[1]));
  const levels = [input.uint(), input.uint()] as const;
  const note = input.text();
  const messageBytes = input.uint();
  const spareBytes = input.remaining >= 8 ? input.f64() : Number.NaN;
  const hasCpu = input.remaining >= 8;
  const cpuMs = hasCpu ? input.f64() : 0;
  const engines = hasCpu && input.remaining > 0 ? readList(input, () => input.text()) : [];
  const leaderPriority = (flags & FLAG_PRIORITY) !== 0 ? input.uint() : 0;
  const diskMs = (flags & FLAG_DISK) !== 0 ? input.uint() : undefined;
  return {
    cluster,
    replica,
    node,
    url,
    boot,
    recovering: (flags & FLAG_RECOVERING) !== 0,
    sync,
    index,
    pristine: (flags & FLAG_PRISTINE) !== 0,
    engine,
    protocol,
    nodes,
    role: (flags & FLAG_LEARNER) !== 0 ? 'learner' : 'voter',
    ...((flags & FLAG_LARGE) !== 0 && { large: true }),
    ...((flags & FLAG_SERVER) !== 0 && { server: true }),
    ...(engineBytes > 0 && { engineBytes }),
    ...(wakeMs > 0 && { wakeMs }),
    ...(lineage.length > 0 && { lineage }),
    levels,
    ...(engines.length > 0 && { engines }),
    ...(note !== '' && { note }),
    ...(messageBytes > 0 && { messageBytes }),
    ...(Number.isSafeInteger(spareBytes) && { spareBytes }),
    ...(Number.isSafeInteger(cpuMs) && cpuMs > 0 && { cpuMs }),
    ...(leaderPriority > 0 && { leaderPriority }),
    ...(diskMs !== undefined && { diskMs }),
  };
}

/** The count is checked before any allocation. */
function readList<T>(input: ByteReader, read: () => T): readonly T[] {
  const count = input.uint();
  if (count > input.remaining) throw badRequest('truncated hello');
  return Array.from({ length: count }, read);
}
