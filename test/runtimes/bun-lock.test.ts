/** Tests Bun's Windows file lock, with this system's functions substituted for the Windows API. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { serverRuntime } from '../support/runtimes.ts';

const MODULE = fileURLToPath(
  new URL('../../src/runtime/servers/lock-bun-windows.ts', import.meta.url),
);

const BUN = serverRuntime('bun');

/** Opens as Windows does with these arguments, and rejects all others. */
const KERNEL = `
  int open(const char *path, int flags, int mode);
  int flock(int fd, int how);
  int close(int fd);
  long long CreateFileW(unsigned short *wide, unsigned access, unsigned share, void *security,
      unsigned disposition, unsigned flags, void *template) {
    char path[1000];
    int i = 0;
    do path[i] = (char)wide[i]; while (wide[i++] != 0);
    if (access != 0x12019f || share != 0 || security || disposition != 4 || flags != 0x80 || template) return -1;
    int fd = open(path, 0102, 0600);
    if (fd >= 0 && flock(fd, 6) == 0) return fd;
    if (fd >= 0) close(fd);
    return -1;
  }
  int CloseHandle(long long handle) { return close((int)handle) == 0; }
`;

test.runIf(process.platform === 'linux' && BUN.missing === '')(
  'a file is opened exclusively',
  () => {
    const folder = mkdtempSync(join(tmpdir(), 'quorlite-bun-lock-'));
    try {
      const source = join(folder, 'kernel.c');
      writeFileSync(source, KERNEL);
      writeFileSync(
        join(folder, 'main.ts'),
        `import { cc } from 'bun:ffi';
      import { KERNEL_FUNCTIONS, loadKernel, openExclusive } from ${JSON.stringify(MODULE)};
      const { symbols } = cc({ source: ${JSON.stringify(source)}, symbols: KERNEL_FUNCTIONS });
      const open = () => openExclusive(${JSON.stringify(join(folder, 'LOCK'))}, symbols);
      const first = open();
      const second = open();
      first?.();
      const third = open();
      console.log(JSON.stringify([first, second, third].map((close) => close !== null)), loadKernel());`,
      );
      const { stdout, stderr } = spawnSync(BUN.command[0]!, [join(folder, 'main.ts')], {
        encoding: 'utf8',
      });
      expect(stderr).toBe('');
      expect(stdout).toBe('[true,false,true] null\n');
    } finally {
      rmSync(folder, { recursive: true, force: true });
    }
  },
  30_000,
);
