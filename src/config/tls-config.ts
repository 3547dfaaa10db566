/** Types of the `tls` option. */

/** TLS options. `cert`, `key` and `ca` are paths of PEM files, or PEM strings. */
export interface TlsConfig {
  /** Issues certificates from the cluster's own certificate authority (CA) and requires mutual TLS between nodes. */
  readonly auto?: boolean | undefined;
  /**
   * Secret of at least 32 characters from which `auto` derives the CA key. Accepts `file:PATH` and `env:NAME`.
   * Default: `secretRaft`.
   */
  readonly secret?: string | undefined;
  /**
   * A second secret whose CA is also trusted, for rotating `secret` without downtime.
   * Default: `secretRaftAlternate`, unless `secret` is set.
   */
  readonly secretAlternate?: string | undefined;
  /** Additional host names and IP addresses for the certificates of `auto`, such as that of a load balancer. */
  readonly hosts?: string | readonly string[] | undefined;
  /** This node's certificate, followed by any intermediate certificates. Files are reloaded when they change. */
  readonly cert?: string | undefined;
  /** Private key of `cert`. */
  readonly key?: string | undefined;
  /** CA certificates to trust instead of the runtime's default ones. */
  readonly ca?: string | undefined;
  /** Fingerprint (`sha256:…`) of a CA to trust for outgoing connections. List several during a CA rotation. */
  readonly fingerprint?: string | readonly string[] | undefined;
  /** Requires other nodes to present a certificate that `ca` issued for one of these names; `*` accepts any name. */
  readonly peers?: string | readonly string[] | undefined;
  /** Requires clients to present a certificate that `ca` issued for one of these names; `*` accepts any name. */
  readonly clients?: string | readonly string[] | undefined;
  /** Also accepts and opens unencrypted connections. Use it only while migrating a running cluster to TLS. */
  readonly allowPlain?: boolean | undefined;
}

/** The validated options, with defaults. */
export interface ResolvedTls {
  readonly auto: boolean;
  /** The resolved secret; null unless `auto` is set. */
  readonly secret: string | null;
  readonly secretAlternate: string | null;
  readonly hosts: readonly string[];
  readonly cert: string | null;
  readonly key: string | null;
  readonly ca: string | null;
  readonly fingerprint: readonly string[];
  /** Empty if `ca` is not used to authenticate peers. */
  readonly peers: readonly string[];
  readonly clients: readonly string[];
  readonly allowPlain: boolean;
}
