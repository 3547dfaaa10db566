import { expect, test } from 'vitest';
import { createLogger } from '../../platform/logger.ts';
import { QuorliteError } from '../../util/error.ts';
import { printError } from './errors.ts';
import { controlSequence, outputTo } from './output.ts';
import { Completer } from './shell/complete.ts';
import { formatRows } from './shell/format.ts';
import type { Shell } from './shell/runner.ts';
import { displayWidth } from './table.ts';

/** A title, a colour, a C1 sequence, DEL, a carriage return, and two ways to reverse text. */
const HOSTILE = 'a\u001b]0;t\u0007\u001b[31m\u009b2J\u007f\r\u202e\u2067é';
const ESCAPED = String.raw`a\u001b]0;t\u0007\u001b[31m\u009b2J\u007f\u000d\u202e\u2067é`;

function capture(isTTY: boolean, env = {}, json = false) {
  const written = { stdout: '', stderr: '' };
  const stream = (name: keyof typeof written) => ({
    isTTY,
    write: (data: string | Uint8Array) => Boolean((written[name] += Buffer.from(data).toString())),
    once() {},
  });
  const io = { stdout: stream('stdout'), stderr: stream('stderr'), env };
  return { written, output: outputTo(io, { json, debug: false }) };
}

test('a terminal gets no control characters but tabs, line ends and our own sequences', async () => {
  const { written, output } = capture(true);
  output.line(`${output.paint('bad', HOSTILE)}\t`);
  await output.write(`${controlSequence('J')}${HOSTILE}\r\n`);
  for (const byte of Buffer.from('\u009bé')) await output.write(Uint8Array.of(byte));
  expect(written.stdout).toBe(`\u001b[31m${ESCAPED}\u001b[0m\t\n\u001b[J${ESCAPED}\r\n\\u009bé`);
  expect(displayWidth(output.paint('bad', 'é'))).toBe(1);
});

test('piped data is exact, and messages are escaped even in a pipe', async () => {
  const { written, output } = capture(false, { FORCE_COLOR: '1' });
  output.line(HOSTILE + output.paint('dim', 'x'));
  await output.write(Buffer.from(HOSTILE));
  expect(written.stdout).toBe(`${HOSTILE}\u001b[2mx\u001b[0m\n${HOSTILE}`);
  printError(new QuorliteError('SQL_CONSTRAINT', HOSTILE), output);
  expect(written.stderr).toBe(`\u001b[31merror\u001b[0m SQL_CONSTRAINT: ${ESCAPED}\n`);
});

test('escaped JSON keeps its value, in results and in logs', () => {
  const { written, output } = capture(true, {}, true);
  output.result({ name: HOSTILE }, () => {});
  const lines = [written.stdout];
  for (const format of ['json', 'pretty'] as const) {
    const write = (line: string) => void lines.push(line);
    createLogger({ level: 'info', format, wallMs: () => 0, write }).info(HOSTILE, {
      name: HOSTILE,
    });
  }
  for (const line of lines) expect(line).toMatch(/^[\n -~é]+$/);
  for (const line of lines.slice(0, 2)) expect(JSON.parse(line).name).toBe(HOSTILE);
});

test('a table is aligned by the escaped names', () => {
  const result = { columns: [{ name: HOSTILE, decltype: null }], rows: [['x']] };
  expect(formatRows('table', result)).toEqual([ESCAPED, '─'.repeat(ESCAPED.length), 'x']);
});

test('completion offers no name with control characters', async () => {
  const client = { queryRaw: async () => ({ rows: [[HOSTILE], ['accounts']] }) };
  const completer = new Completer({ client } as unknown as Shell);
  await completer.refresh();
  const [names] = completer.complete('SELECT a');
  expect([names.includes('accounts'), names.includes(HOSTILE)]).toEqual([true, false]);
});

test.each([
  ['SQL_CONSTRAINT', {}, false],
  ['BAD_REQUEST', { statement: 0 }, false],
  ['RESULT_TOO_LARGE', { hint: 'the rows were applied' }, true],
] as const)(
  'the fields of %s %j decide whether the whole write counts as applied',
  (code, fields, isWhole) => {
    const { written, output } = capture(false);
    printError(new QuorliteError(code, 'failed', { outcome: 'applied', ...fields }), output);
    expect(written.stderr.includes('the write was applied')).toBe(isWhole);
  },
);
