/** Puts some methods in front of a node's service, whatever others it has. */
import type { NodeService } from '../node/contract.ts';

/** `service` with `methods` in the place of its own. The result needs no `this`, so it can be a prototype. */
export function overriding(service: NodeService, methods: Partial<NodeService>): NodeService {
  const front: { [name: string]: unknown } = { ...methods };
  for (let owner = service; owner !== null; owner = Object.getPrototypeOf(owner)) {
    for (const name of Object.getOwnPropertyNames(owner) as (keyof NodeService)[]) {
      if (name in front) continue;
      const { value } = Object.getOwnPropertyDescriptor(owner, name)!;
      if (typeof value === 'function') front[name] = value.bind(service);
      else Object.defineProperty(front, name, { enumerable: true, get: () => service[name] });
    }
  }
  return front as unknown as NodeService;
}
