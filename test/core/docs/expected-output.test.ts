import { expect, test } from 'vitest';
import { outputMismatch } from '../../support/expected-output.ts';

test.each([
  ['js', 'f(); // => 1\ng(); // => 2', '1\n2\n', true],
  ['js', 'f(); // => 1\ng(); // => 2', '2\n1\n', false],
  ['js', 'f(); // => 1', '12\n', false],
  ['js', 'f();', 'undocumented\n', false],
  ['js', 'f(); // => { id: 1, at: … }', "{\n  id: 1,\n  at: 'now'\n}\n", true],
  ['js', 'f(); // => { id: 1, at: … }', "{ id: 2, at: 'now' }\n", false],
  ['sh', 'curl\n# => "rows":[]', '{"rows":[],"index":3}', true],
  ['sh', 'curl\n# => "rows":[]', '{"rows":[1]}', false],
])('%s sample %j with output %j: match is %s', (language, code, stdout, isMatch) => {
  expect(outputMismatch({ language, code }, stdout) === null).toBe(isMatch);
});
