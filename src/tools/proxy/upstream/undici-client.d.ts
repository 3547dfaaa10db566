/** Unlike the package's entry point, this module does not install a dispatcher for the process's `fetch`. */
declare module 'undici/lib/dispatcher/client.js' {
  export { Client as default } from 'undici';
}
