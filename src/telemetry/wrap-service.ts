/** Builds a wrapper around a `NodeService` that overrides some of its methods. */
import type { NodeService } from '../node/contract.ts';

/** All methods of the result are bound, so it can serve as a prototype. */
export function wrapService(service: NodeService, methods: Partial<NodeService>): NodeService {
  const wrapper: { [name: string]: unknown } = { ...methods };
  for (let owner = service; owner !== null; owner = Object.getPrototypeOf(owner)) {
    for (const name of Object.getOwnPropertyNames(owner) as (keyof NodeService)[]) {
      if (name in wrapper) continue;
      const { value } = Object.getOwnPropertyDescriptor(owner, name)!;
      if (typeof value === 'function') wrapper[name] = value.bind(service);
      else Object.defineProperty(wrapper, name, { enumerable: true, get: () => service[name] });
    }
  }
  return wrapper as unknown as NodeService;
}
