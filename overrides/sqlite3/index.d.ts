export * from 'quorlite/sqlite3';
export { default } from 'quorlite/sqlite3';
