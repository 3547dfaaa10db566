/** `quorlite/testing`: tests the rules of shared data in memory, on Node.js, Deno and Bun. */

export {
  type SharingTest,
  type SharingTestOptions,
  type TestUser,
  testSharing,
  type UserRows,
} from '../runtime/servers/test-sharing.ts';
