import { expect, test } from 'vitest';
import { requireLocalClient } from './client-address.ts';

function from(clientIp: string | undefined): () => void {
  const request = Object.assign(new Request('http://localhost/'), { cf: { clientIp } });
  return () => requireLocalClient(request);
}

test('only loopback clients, and those of Cloudflare, are admitted', () => {
  for (const address of [undefined, '127.0.0.1:5000', '[::1]:5000', '[::ffff:127.0.0.1]:5000'])
    expect(from(address), address).not.toThrow();
  for (const address of ['192.0.2.1:5000', '[2001:db8::1]:5000', '[::ffff:192.0.2.1]:5000', ''])
    expect(from(address), address).toThrow(expect.objectContaining({ code: 'FORBIDDEN' }));
});
