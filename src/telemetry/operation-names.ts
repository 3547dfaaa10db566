export { readName, waitsForNews, writeName } from './metrics/requests.ts';
