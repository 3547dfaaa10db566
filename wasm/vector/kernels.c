/*
 * The inner loops of vector distances and of the vector index, in WebAssembly SIMD. `build.mjs` compiles this file.
 *
 * Results are stored and replicated, so the order of every floating-point operation is frozen, and there is no relaxed
 * SIMD or fused multiply-add. `scalar-kernels.ts` must give the same bits. The module also runs on SQLite's memory, so it
 * must have no stack and no static data, which a test checks. The caller passes all addresses.
 */
#include <stdint.h>

#define EXPORT(name) __attribute__((export_name(#name))) name
#define INLINE static inline __attribute__((always_inline))

typedef float Lanes __attribute__((vector_size(16), aligned(1)));
typedef uint32_t Words __attribute__((vector_size(16)));

/* ---- distances. `count` is a multiple of 16, and each of 16 partial sums takes every 16th component. */

INLINE double total(const Lanes parts[4]) {
  Lanes sum = (parts[0] + parts[1]) + (parts[2] + parts[3]);
  return (double)sum[0] + sum[1] + sum[2] + sum[3];
}

/* Stores a.b, a.a and b.b. */
void EXPORT(products)(const Lanes *a, const Lanes *b, int count, double *out) {
  Lanes ab[4] = {0}, aa[4] = {0}, bb[4] = {0};
  for (const Lanes *end = a + count / 4; a < end; a += 4, b += 4) {
    for (int i = 0; i < 4; i++) {
      ab[i] += a[i] * b[i];
      aa[i] += a[i] * a[i];
      bb[i] += b[i] * b[i];
    }
  }
  out[0] = total(ab);
  out[1] = total(aa);
  out[2] = total(bb);
}

double EXPORT(squaredDistance)(const Lanes *a, const Lanes *b, int count) {
  Lanes sum[4] = {0};
  for (const Lanes *end = a + count / 4; a < end; a += 4, b += 4) {
    for (int i = 0; i < 4; i++) sum[i] += (a[i] - b[i]) * (a[i] - b[i]);
  }
  return total(sum);
}

/* ---- the fixed pseudo-random rotation. `count` is a multiple of 64. */

#define SIGN 0x80000000u

INLINE void flipSigns(Words *x, int count, uint32_t first) {
  Words number = (Words){0, 1, 2, 3} + first;
  for (int i = 0; i < count / 4; i++, number += 4) {
    Words hash = number * 0x9e3779b1u;
    hash = (hash ^ (hash >> 15)) * 0x85ebca6bu;
    hash = (hash ^ (hash >> 13)) * 0xc2b2ae35u;
    x[i] ^= hash & SIGN;
  }
}

/* Replaces components `stride` apart with their sum and difference. Both arguments count groups of four. */
INLINE void butterflies(Lanes *x, int groups, int stride) {
  for (Lanes *end = x + groups; x < end; x += 2 * stride) {
    for (int i = 0; i < stride; i++) {
      Lanes a = x[i], b = x[i + stride];
      x[i] = a + b;
      x[i + stride] = a - b;
    }
  }
}

/* The Walsh-Hadamard transform, which multiplies lengths by the square root of `count`. */
INLINE void hadamard(Lanes *x, int count) {
  for (int i = 0; i < count / 4; i++) {
    Lanes v = x[i];
    v = __builtin_shufflevector(v, v, 1, 0, 3, 2) + (Lanes)((Words)v ^ (Words){0, SIGN, 0, SIGN});
    x[i] = __builtin_shufflevector(v, v, 2, 3, 0, 1) + (Lanes)((Words)v ^ (Words){0, 0, SIGN, SIGN});
  }
  for (int stride = 1; stride < count / 4; stride *= 2) butterflies(x, count / 4, stride);
}

INLINE void shrink(Lanes *x, int count, double square) {
  float factor = 1 / __builtin_sqrt(square);
  for (int i = 0; i < count / 4; i++) x[i] *= factor;
}

void EXPORT(rotate)(Lanes *x, int count) {
  int block = 1 << (31 - __builtin_clz(count));
  for (int round = 0; round < 4; round++) {
    Lanes *part = round % 2 ? x + (count - block) / 4 : x;
    flipSigns((Words *)x, count, round * count + 1);
    hadamard(part, block);
    shrink(part, block, block);
    /* Mixing the halves of a whole block would undo the last stage of the transform. */
    if (block == count) continue;
    butterflies(x, count / 4, count / 8);
    shrink(x, count, 2);
  }
}

/* ---- bounds on distances, from codes. `code.ts` explains the estimate. */

/* Written by `setQuery` in `code.ts`. */
typedef struct {
  double bits, unit, codeVariance, queryVariance, norm, cosineFactor, signMargin, anglePerSign;
  /* For each 64 components, four words with one bit of their 4-bit values, the lowest first. */
  uint64_t planes[];
} Query;

typedef uint64_t __attribute__((aligned(1))) Bits;
typedef float __attribute__((aligned(1))) Float;

/* The distance of a row with the length `norm` whose cosine is 1 - gap. */
INLINE double distanceAt(const Query *query, double norm, double gap) {
  if (query->cosineFactor > 0) return gap * query->cosineFactor;
  double apart = norm - query->norm;
  double distance = __builtin_sqrt(apart * apart + 2 * norm * query->norm * gap) - 1e-6 * (norm + query->norm);
  return distance > 0 ? distance : 0;
}

/* A bound above `limit` may be returned as a smaller one that is also above it. */
INLINE double lowerBound(const Query *query, const uint8_t *code, int words, double limit) {
  const Bits *signs = (const Bits *)code;
  const uint64_t *planes = query->planes;
  double scale = ((const Float *)(signs + words))[0], norm = ((const Float *)(signs + words))[1];
  int differing = 0;
  for (int i = 0; i < words; i++) differing += __builtin_popcountll(signs[i] ^ planes[4 * i + 3]);

  /* The signs alone rule out most rows. The polynomial is at most 1 - cos(angle). */
  double angle = (differing - query->signMargin) * query->anglePerSign;
  double square = angle > 0 ? angle * angle : 0;
  double roughGap = square * (0.5 - square * (1.0 / 24));
  double rough = distanceAt(query, norm, roughGap > 0 ? roughGap : 0);
  if (rough > limit) return rough;
  if (scale == 0) return query->cosineFactor > 0 ? __builtin_inf() : rough;

  differing *= 8;
  for (int i = 0; i < words; i++, planes += 4) {
    differing += __builtin_popcountll(signs[i] ^ planes[0]) + 2 * __builtin_popcountll(signs[i] ^ planes[1]) +
                 4 * __builtin_popcountll(signs[i] ^ planes[2]);
  }
  double estimate = scale * query->unit * (15 * query->bits - 2 * differing);
  double a = query->codeVariance * (query->bits * scale * scale - 1), b = query->queryVariance * scale * scale;
  double cosine = (estimate + __builtin_sqrt((a + b) * (1 + a) - a * estimate * estimate)) / (1 + a);
  double fine = distanceAt(query, norm, estimate < 1 && cosine < 1 ? 1 - cosine : 0);
  return fine > rough ? fine : rough;
}

double EXPORT(bound)(const Query *query, const uint8_t *code) {
  return lowerBound(query, code, (int)query->bits / 64, __builtin_inf());
}

/* ---- index pages, in SQLite's file format (https://sqlite.org/fileformat2.html#b_tree_pages) */

typedef struct {
  double bound, cell;
  int64_t rowid;
} Hit;

#define INTERIOR_INDEX_PAGE 2

INLINE int64_t integerAt(const uint8_t *at, int serialType) {
  if (serialType > 6) return serialType - 8;
  int bytes = serialType < 5 ? serialType : 2 * serialType - 4;
  uint64_t value = (int8_t)at[0];
  for (int i = 1; i < bytes; i++) value = value << 8 | at[i];
  return value;
}

/*
 * Stores the cells from `first` to before `end` whose bound is at most `limit`, and returns their number. Each cell must
 * hold a code or NULL, then a rowid, and must not overflow.
 */
INLINE int scanCells(const Query *restrict query, int words, const uint8_t *page, int first, int end, double limit,
                     Hit *restrict hits) {
  int codeBytes = 8 * words + 8, count = 0;
  int isInterior = page[0] == INTERIOR_INDEX_PAGE;
  const uint8_t *pointers = page + (isInterior ? 12 : 8), *cells = page + (isInterior ? 4 : 0);
  for (int cell = first; cell < end; cell++) {
    const uint8_t *record = cells + (pointers[2 * cell] << 8 | pointers[2 * cell + 1]);
    record += record[0] < 128 ? 1 : 2;
    int codeType = record[1] < 128 ? record[1] : (record[1] & 127) << 7 | record[2];
    if (codeType != 12 + 2 * codeBytes) continue;
    const uint8_t *code = record + record[0];
    double bound = lowerBound(query, code, words, limit);
    if (bound <= limit) hits[count++] = (Hit){bound, cell, integerAt(code + codeBytes, code[-1])};
  }
  return count;
}

int EXPORT(scan)(const Query *query, const uint8_t *page, int first, int end, double limit, Hit *hits) {
  int words = (int)query->bits / 64;
  /* For short codes the loop over their words costs as much as its body, so the commonest size is unrolled. */
  if (words == 384 / 64) return scanCells(query, 384 / 64, page, first, end, limit, hits);
  return scanCells(query, words, page, first, end, limit, hits);
}
