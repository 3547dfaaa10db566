/** The hello for tests of a transport without a node. */
import type { Hello } from '../../src/transport/contract.ts';

export function peerHello(node: number): Hello {
  return {
    cluster: 1,
    replica: 100 + node,
    node,
    url: '',
    boot: 1,
    recovering: false,
    sync: 'durable',
    index: 0,
    pristine: false,
    levels: [1, 8],
    engine: '',
    protocol: [1, 1],
    nodes: [1, 2],
    role: 'voter',
  };
}
