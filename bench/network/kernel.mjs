/** Compares the relay's rate with that of `tc tbf`, in a new network namespace. It needs Linux, `unshare`, `ip` and `tc`. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { describeTransfer, plainCopy, report } from './kit.mjs';

export async function compareWithKernel(bitsPerSecond, seconds) {
  const bytes = (bitsPerSecond / 8) * seconds;
  const burst = Math.max(3000, bitsPerSecond / 800);
  const shape = `ip link set lo up mtu 1500 && tc qdisc add dev lo root tbf rate ${bitsPerSecond}bit burst ${burst} limit 8mb && exec "$@"`;
  const kit = JSON.stringify(new URL('kit.mjs', import.meta.url).href);
  const copy = `import(${kit}).then((kit) => kit.plainCopy(null, ${bytes})).then((ms) => console.log(String(ms)))`;
  const [{ stdout }, relayMs] = await Promise.all([
    promisify(execFile)('unshare', ['-Urn', 'sh', '-c', shape, 'sh', process.execPath, '-e', copy]),
    plainCopy({ bitsPerSecond }, bytes),
  ]);
  // The kernel also counts packet headers and acknowledgements.
  report(
    'kernel',
    `relay rate / tbf rate at ${bitsPerSecond / 1e6} Mbit/s`,
    Number(stdout) / relayMs,
    {
      min: 0.9,
      max: 1.1,
      detail: `relay: ${describeTransfer(bytes, relayMs)}`,
    },
  );
}
