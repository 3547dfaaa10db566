/** SHA-256 of this release's `sqlite3.wasm`, for loaders that have only the compiled module. */
export const SQLITE_HASH = 'b8a92a19f441a90ff2339fe988fbe317c4adf3ed844096f12aee04aa72d58257';
