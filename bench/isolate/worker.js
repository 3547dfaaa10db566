/** A Worker with one database per tenant, for `isolate.mjs`. It tracks its WebAssembly memories. */
import { QuorliteNode as Node } from 'quorlite/worker';

const memories = [];
WebAssembly.Memory = new Proxy(WebAssembly.Memory, {
  construct(Memory, [descriptor]) {
    const memory = new Memory(descriptor);
    memories.push(new WeakRef(memory));
    return memory;
  },
});

export class QuorliteNode extends Node {
  /** No tenant hibernates during the run. */
  sleepMs = 3_600_000;

  fetch(request) {
    if (request.url.endsWith('/evict')) this.ctx.abort('evicted');
    return super.fetch(request);
  }
}

export default {
  /** `/TENANT/PATH` goes to that tenant's database. */
  fetch(request, env) {
    const [, name, ...path] = new URL(request.url).pathname.split('/');
    if (name === 'wasm') {
      const sizes = memories.map((memory) => memory.deref()?.buffer.byteLength ?? 0);
      return Response.json(sizes.reduce((sum, bytes) => sum + bytes, 0));
    }
    const forwarded = new Request(`http://localhost/nodes/0/${path.join('/')}`, request);
    return env.QUORLITE.getByName(name)
      .fetch(forwarded)
      .catch((error) => new Response(error.message, { status: 502 }));
  },
};
