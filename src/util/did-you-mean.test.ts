import { expect, test } from 'vitest';
import { nearest } from './did-you-mean.ts';

// Stored errors contain these suggestions. Never change an expectation.
test.each([
  ['usres', ['user', 'users'], 'users'],
  ['itme', ['items', 'item'], 'item'],
  ['ybte', ['rows', 'bytes'], 'bytes'],
  ['DATA_DRI', ['listen', 'dataDir'], 'dataDir'],
  ['cat', ['car', 'cap'], 'car'],
  ['ca', ['abc'], null],
  ['abcdefgh', ['abcdwxyz'], 'abcdwxyz'],
  ['abcdefgh', ['abcvwxyz'], null],
])('the suggestion for %s among %j is %s', (name, candidates, expected) => {
  expect(nearest(name, candidates)).toBe(expected);
});
