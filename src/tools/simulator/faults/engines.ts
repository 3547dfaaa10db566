/** Engine switches, between the run's engine and a twin of it. */
import type { Engine } from '../../../../wasm/engine.ts';
import { sendAdminRequest } from '../cluster/operator.ts';
import type { Fault } from './contract.ts';

/** The same build under another name. Its writes get other random numbers, so a replica on the wrong engine diverges. */
export function twinOf(engine: Engine): Engine {
  const { id, parts } = engine;
  const own: PropertyDescriptorMap = {
    id: { value: { name: 'twin', version: id.version, hash: id.hash, options: '' } },
    parts: { value: parts && { ...parts } },
    pageHash: { get: () => engine.pageHash },
    openReaders: { value: engine.openReaders.bind(engine) },
  };
  const twin: Engine = Object.create(engine, own);
  twin.openWriter = (store, host, ...rest) => {
    const random = (out: Uint8Array): void => {
      host.random(out);
      for (let at = 0; at < out.length; at++) out[at]! ^= 0xff;
    };
    const clocks = {
      wallMs: () => host.wallMs(),
      idMs: () => host.idMs?.() ?? host.wallMs(),
      monotonicMs: () => host.monotonicMs(),
    };
    return engine.openWriter(store, { ...clocks, random }, ...rest);
  };
  return twin;
}

export const engineSwitch: Fault = {
  name: 'engine-switch',
  async inject({ cluster, random }) {
    const machine = () => cluster.leader?.node?.inside.replica.stateMachine;
    const before = machine();
    if (before === undefined) return false;
    const engine = cluster.engines.find((one) => one !== before.engine);
    if (engine === undefined) return false;
    const { electionMs } = cluster.swarm;
    sendAdminRequest(cluster, random, { op: 'switchEngine', engine: engine.id.name }, electionMs);
    return cluster.run.until(() => machine()?.engine === engine, electionMs);
  },
};
