/** The key `tls` as it is given, and as it is resolved. */

/** How a node encrypts. `cert`, `key` and `ca` are paths of PEM files, or the PEM itself. */
export interface TlsConfig {
  /** Certificates come from the cluster's own authority, and nodes demand them of each other. */
  readonly auto?: boolean | undefined;
  /** What the key of that authority is derived from, also as `file:PATH` or `env:NAME`; default: `secretRaft`. */
  readonly secret?: string | undefined;
  /** Further names and addresses for the certificates of `auto`, such as that of a load balancer. */
  readonly hosts?: string | readonly string[] | undefined;
  /** This node's certificate, then the intermediate ones. Files are read again when they change. */
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
  /** Authorities that are trusted, instead of the runtime's. */
  readonly ca?: string | undefined;
  /** An authority that is trusted when dialling, as `sha256:…`; several while it is replaced. */
  readonly fingerprint?: string | readonly string[] | undefined;
  /** Other nodes must show a certificate of `ca` with one of these names; `*`: with any. */
  readonly peers?: string | readonly string[] | undefined;
  /** The same for clients. */
  readonly clients?: string | readonly string[] | undefined;
  /** Also takes and dials plain connections: while a running cluster changes over. */
  readonly allowPlain?: boolean | undefined;
}

/** Everything decided. */
export interface ResolvedTls {
  readonly auto: boolean;
  /** The secret itself; null unless `auto`. */
  readonly secret: string | null;
  readonly hosts: readonly string[];
  readonly cert: string | null;
  readonly key: string | null;
  readonly ca: string | null;
  readonly fingerprint: readonly string[];
  /** Empty: no name is asked for. */
  readonly peers: readonly string[];
  readonly clients: readonly string[];
  readonly allowPlain: boolean;
}
