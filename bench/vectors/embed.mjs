/**
 * Embeds sentences from the Markdown files under `node_modules` with all-MiniLM-L6-v2, and caches the
 * vectors as raw little-endian float32 values. The first run downloads the model from Hugging Face.
 *
 *     node bench/vectors/embed.mjs [--sentences 20000]
 */
import { createHash } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { env, pipeline } from '@huggingface/transformers';
import { CACHE, DIMENSIONS, EMBEDDINGS } from './data.mjs';

const ROOT = resolve(import.meta.dirname, '../..');
const BATCH = 64;
const PROSE = /^[A-Z][A-Za-z ,'-]{28,90}[.!?]$/;

/** Distinct sentences in the order of their hashes, so that any prefix is a random sample. */
function findSentences() {
  const found = new Map();
  for (const entry of readdirSync(ROOT, { recursive: true, withFileTypes: true })) {
    if (!entry.isFile() || !/\.(md|d\.ts)$/.test(entry.name)) continue;
    if (!entry.parentPath.includes('node_modules')) continue;
    const text = readFileSync(join(entry.parentPath, entry.name), 'utf8')
      .replace(/^\s*(\/?\*+|[-#>]+)/gm, '')
      .replace(/[`*_]|<\/?\w+>/g, '');
    for (const piece of text.split(/\n\s*\n|(?<=[.!?])\s+/)) {
      const sentence = piece.trim().replace(/\s+/g, ' ');
      if (PROSE.test(sentence)) found.set(sentence.toLowerCase(), sentence);
    }
  }
  return [...found.values()]
    .map((sentence) => ({ sentence, hash: createHash('sha1').update(sentence).digest('hex') }))
    .sort((a, b) => (a.hash < b.hash ? -1 : 1))
    .map(({ sentence }) => sentence);
}

const { values: flags } = parseArgs({
  options: { sentences: { type: 'string', default: '20000' } },
});
const sentences = findSentences().slice(0, Number(flags.sentences));
process.stderr.write(`Embedding ${sentences.length} sentences\n`);
mkdirSync(CACHE, { recursive: true });
env.cacheDir = join(CACHE, 'models');
const embed = await pipeline('feature-extraction', 'Xenova/all-MiniLM-L6-v2', {
  dtype: 'fp32',
  session_options: { intraOpNumThreads: 1, interOpNumThreads: 1 },
});
const vectors = new Float32Array(sentences.length * DIMENSIONS);
// A batch is padded to its longest sentence, so batches of similar lengths are faster.
const order = [...sentences.keys()].sort((a, b) => sentences[a].length - sentences[b].length);
for (let from = 0; from < order.length; from += BATCH) {
  const batch = order.slice(from, from + BATCH);
  const { data } = await embed(
    batch.map((row) => sentences[row]),
    { pooling: 'mean', normalize: true },
  );
  batch.forEach((row, at) => {
    vectors.set(data.subarray(at * DIMENSIONS, (at + 1) * DIMENSIONS), row * DIMENSIONS);
  });
}
writeFileSync(`${EMBEDDINGS}.part`, vectors);
renameSync(`${EMBEDDINGS}.part`, EMBEDDINGS);
process.stdout.write(`${EMBEDDINGS}\n`);
