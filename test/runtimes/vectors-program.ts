/** A vector workload whose results must be equal on every runtime. */
import type { Engine } from '../../wasm/engine.ts';
import { workspace } from '../../wasm/vector/kernels.ts';
import { blobOf, VectorDatabase, vectorSource } from '../support/vectors.ts';

const TYPES = [
  ['F32_BLOB', 'vector32'],
  ['F64_BLOB', 'vector64'],
  ['F16_BLOB', 'vector16'],
  ['FB16_BLOB', 'vectorb16'],
  ['F8_BLOB', 'vector8'],
  ['F1BIT_BLOB', 'vector1bit'],
];

/** Returns JSON with the hash of all pages, which hold vectors, codes, text and distances. */
export function runVectors(engine: Engine): string {
  const db = new VectorDatabase(engine);
  const next = vectorSource('clusters', 100);
  const found = TYPES.map(([type, convert]) => {
    const metric = convert === 'vector1bit' ? 'cos' : 'l2';
    db.write(`CREATE TABLE ${type} (e ${type}(100), text, distance)`);
    db.write(`CREATE INDEX ${type}_e ON ${type} (libsql_vector_idx(e))`);
    // The second factor makes subnormal floats.
    const scaled = (): Float32Array => next().map((x, i) => x * (i % 10 ? 1 : 1e-40));
    db.fill(`INSERT INTO ${type} (rowid, e) VALUES (?, ${convert}(?))`, 300, scaled);
    const query = blobOf(next());
    db.write(
      `UPDATE ${type} SET text = vector_extract(e), distance = vector_distance_${metric}(e, ${convert}(?))`,
      query,
    );
    db.write(`UPDATE ${type} SET e = ${convert}(text) WHERE rowid % 3 = 0`);
    return db.read(`SELECT id, distance FROM vector_top_k('${type}_e', ?, 20)`, query);
  });
  // A multiple of 16 dimensions is measured in place.
  db.write('UPDATE F32_BLOB SET distance = vector_distance_cos(substr(e, 1, 384), substr(e, 17))');
  const hasSimd = workspace().kernels.scan !== undefined;
  return JSON.stringify({ hash: db.store.hash(), found, hasSimd });
}
