/** The vectors of the benchmark, and their true nearest neighbours. */
import { existsSync, readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

export const DIMENSIONS = 384;
export const K = 10;
export const CACHE = process.env.BENCH_CACHE ?? join(tmpdir(), 'quorlite-vectors');
export const EMBEDDINGS = join(CACHE, 'all-MiniLM-L6-v2.f32');

/**
 * The synthetic sets are mixtures of Gaussians in a space of `LATENT` dimensions, mapped linearly to
 * 384, with a little noise in all of those. Sentence embeddings have this shape: topics, and a low
 * intrinsic dimension. Uniform random vectors do not, and no index works well on them.
 */
const LATENT = 32;
const CLUSTERS = 256;
/** Lengths of the other parts of a vector, relative to its cluster's centre. */
const SPREAD = 0.9;
const NOISE = 0.3;
const OFFSETS = { clustered: 0, 'off-centre': 3 };

/** Returns `rows` vectors of length 1 and `queries` others. A smaller set is a prefix of a larger one. */
export function loadSet(name, rows, queries) {
  const all = name === 'real' ? readEmbeddings() : synthesize(rows + queries, OFFSETS[name]);
  const count = Math.min(rows + queries, all.length / DIMENSIONS);
  const vectors = Array.from({ length: count }, (_, row) =>
    all.subarray(row * DIMENSIONS, (row + 1) * DIMENSIONS),
  );
  return { queries: vectors.slice(0, queries), vectors: vectors.slice(queries) };
}

function readEmbeddings() {
  if (!existsSync(EMBEDDINGS)) throw new Error('Run node bench/vectors/embed.mjs first');
  return new Float32Array(new Uint8Array(readFileSync(EMBEDDINGS)).buffer);
}

function synthesize(count, offsetLength) {
  const random = seededRandom(1);
  const gaussians = (length, norm) =>
    Float32Array.from(
      { length },
      () => norm * Math.sqrt(-2 * Math.log(1 - random())) * Math.cos(2 * Math.PI * random()),
    );
  const perDimension = 1 / Math.sqrt(DIMENSIONS);
  const basis = gaussians(DIMENSIONS * LATENT, perDimension);
  const centres = gaussians(CLUSTERS * LATENT, 1 / Math.sqrt(LATENT));
  const offset = gaussians(DIMENSIONS, offsetLength * perDimension);
  // Drawing from a table is much faster than a logarithm and a cosine for each value.
  const normal = gaussians(1 << 16, 1);
  const draw = () => normal[(random() * normal.length) | 0];
  const point = new Float32Array(LATENT);
  const all = new Float32Array(count * DIMENSIONS);
  for (let row = 0; row < count; row++) {
    // Squaring makes some clusters much larger than others.
    const centre = Math.floor(random() ** 2 * CLUSTERS) * LATENT;
    for (let j = 0; j < LATENT; j++) {
      point[j] = centres[centre + j] + (draw() * SPREAD) / Math.sqrt(LATENT);
    }
    const vector = all.subarray(row * DIMENSIONS, (row + 1) * DIMENSIONS);
    for (let i = 0; i < DIMENSIONS; i++) {
      let value = offset[i] + draw() * NOISE * perDimension;
      for (let j = 0; j < LATENT; j++) value += basis[i * LATENT + j] * point[j];
      vector[i] = value;
    }
    const length = Math.sqrt(dot(vector, vector));
    for (let i = 0; i < DIMENSIONS; i++) vector[i] /= length;
  }
  return all;
}

/** Marsaglia's xorshift32. */
function seededRandom(seed) {
  let state = Math.imul(seed, 0x9e3779b9);
  return () => {
    state ^= state << 13;
    state ^= state >>> 17;
    state ^= state << 5;
    return (state >>> 0) / 2 ** 32;
  };
}

function dot(a, b) {
  let even = 0;
  let odd = 0;
  for (let i = 0; i < DIMENSIONS; i += 2) {
    even += a[i] * b[i];
    odd += a[i + 1] * b[i + 1];
  }
  return even + odd;
}

/** For each query, the positions of the `K` vectors with the smallest cosine distance. */
export function trueNeighbours(vectors, queries) {
  const best = queries.map(() => []);
  vectors.forEach((vector, id) => {
    queries.forEach((query, at) => {
      const top = best[at];
      const similarity = dot(vector, query);
      if (top.length === K && similarity <= top[K - 1].similarity) return;
      top.push({ id, similarity });
      top.sort((a, b) => b.similarity - a.similarity).splice(K);
    });
  });
  return best.map((top) => top.map(({ id }) => id));
}
