/** A private key travels only over TLS or to loopback, like a JWT. */
import { QuorliteError } from '../../util/error.ts';
import { maySendToken } from './token-format.ts';

/** Whether a key that is sent to the node at `url` would cross a network unencrypted. */
export function exposesPrivateKey(url: string): boolean {
  return /^(http|ws):/.test(url) && !maySendToken('', url);
}

export function privateKeyWithheld(url: string): QuorliteError {
  return new QuorliteError('FORBIDDEN', `the private key was not sent: ${url} is not encrypted`, {
    hint: "use https, or run this on that node's machine with its loopback URL",
  });
}
