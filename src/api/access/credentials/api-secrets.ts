/**
 * The API secrets that a node accepts: one, or two during a rotation. A reload may replace them,
 * which ends the connections that were authenticated with a withdrawn one.
 */
import { QuorliteError } from '../../../util/error.ts';
import type { Lifetime } from '../contract.ts';

interface SecretKeys {
  readonly secretApi: string | null;
  readonly secretApiAlternate?: string | null;
}

export class ApiSecret implements Lifetime {
  readonly text: string;
  /** Null once the secret is withdrawn. */
  #listeners: Set<(error: QuorliteError) => void> | null = new Set();

  constructor(text: string) {
    this.text = text;
  }

  readonly hasEnded = (): boolean => this.#listeners === null;

  readonly whenCurrent: Lifetime['whenCurrent'] = (done) => done(null);

  readonly onEnd: Lifetime['onEnd'] = (listener) => {
    this.#listeners?.add(listener);
    return () => this.#listeners?.delete(listener);
  };

  withdraw(): void {
    const listeners = this.#listeners ?? [];
    this.#listeners = null;
    for (const listener of listeners) listener(secretWithdrawn());
  }
}

export class ApiSecrets {
  /** `secretApi` comes first. Empty if the node requires no token. */
  accepted: readonly ApiSecret[] = [];

  constructor(keys: SecretKeys) {
    this.update(keys);
  }

  update({ secretApi, secretApiAlternate = null }: SecretKeys): void {
    const before = this.accepted;
    this.accepted = [...new Set([secretApi, secretApiAlternate])]
      .filter((text) => text !== null)
      .map((text) => before.find((one) => one.text === text) ?? new ApiSecret(text));
    for (const secret of before) if (!this.accepted.includes(secret)) secret.withdraw();
  }
}

export function secretWithdrawn(): QuorliteError {
  return new QuorliteError('UNAUTHENTICATED', 'the node no longer accepts this API secret');
}
