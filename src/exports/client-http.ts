/** `quorlite/client/http`: an HTTP transport that accepts a custom `fetch`. */

export { type HttpOptions, overHttp } from '../client/remote/http-driver.ts';
