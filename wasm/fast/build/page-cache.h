/*
 * The page cache that all connections share. It is SQLite's own, with one more eviction rule: a scan that is longer than
 * the cache frees the pages that it has passed. It then reuses a few buffers, which stay in the processor's cache.
 */

/* A scan may skip this many pages, and keeps this many of those that it has passed. */
#define SCAN_WINDOW 64
/* A scan also loads interior pages of its b-tree, which are elsewhere in the file. */
#define SCAN_DETOURS 4

static unsigned cachePages;
static struct {
  unsigned first, last, detours;
} scan;

/* Records a cache miss. Returns whether it advances a scan that is longer than the cache. */
static int advancesLongScan(unsigned page) {
  if (page > scan.last + SCAN_WINDOW || page + SCAN_WINDOW < scan.last) {
    if (++scan.detours > SCAN_DETOURS) scan.first = scan.last = page;
    return 0;
  }
  scan.detours = 0;
  if (page <= scan.last) return 0;
  scan.last = page;
  return page - scan.first > cachePages;
}

/* SQLite pins the pages that are in use or dirty. */
static void evictIfUnpinned(PCache1 *cache, unsigned page) {
  PgHdr1 *entry = cache->apHash[page % cache->nHash];
  while (entry && entry->iKey != page) entry = entry->pNext;
  if (entry == 0 || PAGE_IS_PINNED(entry)) return;
  pcache1PinPage(entry);
  pcache1RemoveFromHash(entry, 1);
}

static sqlite3_pcache_page *fetchPage(sqlite3_pcache *cache, unsigned page, int create) {
  sqlite3_pcache_page *entry = pcache1Fetch(cache, page, create);
  /* The cache clears this word in a new entry. */
  int isMiss = entry && *(void **)entry->pExtra == 0;
  if (isMiss && advancesLongScan(page)) evictIfUnpinned((PCache1 *)cache, page - SCAN_WINDOW);
  return entry;
}

/* Allocates the cache outside the counted heap. Called before SQLite starts. */
int sharePageCache(int pageBytes, int pages) {
  sqlite3_pcache_methods2 methods;
  sqlite3_config(SQLITE_CONFIG_GETPCACHE2, &methods);
  methods.xFetch = fetchPage;
  sqlite3_config(SQLITE_CONFIG_PCACHE2, &methods);
  cachePages = pages;

  int headerBytes;
  sqlite3_config(SQLITE_CONFIG_PCACHE_HDRSZ, &headerBytes);
  int slotBytes = pageBytes + headerBytes;
  return sqlite3_config(SQLITE_CONFIG_PAGECACHE, malloc(slotBytes * pages), slotBytes, pages);
}
