// `quorlite` on a disk that hangs once the file `hung` exists in $DISK: a sync then blocks the main thread.
import { createRequire, syncBuiltinESMExports } from 'node:module';

const fs = createRequire(import.meta.url)('node:fs');
const { fdatasyncSync, writeSync } = fs;

function hangIfAsked() {
  if (!fs.existsSync(`${process.env.DISK}/hung`)) return;
  writeSync(1, 'blocked\n');
  fs.readFileSync(`${process.env.DISK}/fifo`);
}

fs.fdatasyncSync = (fd) => {
  hangIfAsked();
  fdatasyncSync(fd);
};
// After a slow sync, only the writes are on the main thread.
fs.writeSync = (fd, ...rest) => {
  if (fd > 2) hangIfAsked();
  return writeSync(fd, ...rest);
};
syncBuiltinESMExports();
if (process.env.HUNG_MOUNT)
  process.on('SIGTERM', () => void fs.promises.readFile(`${process.env.DISK}/fifo`));
if (process.env.HANG_AT_SIGNAL)
  process.on('SIGTERM', () => fs.writeFileSync(`${process.env.DISK}/hung`, ''));
await import('../../dist/node/quorlite.js');
