/** The time zone of an HTTP client, as a parameter of `Accept`, which needs no permission under CORS. */

const ZONE = /;\s*zone=([\w/+-]{1,64})/;

/** Empty for UTC. `zone` is a result of `portableTimeZone`. */
export function zoneParameter(zone: string | undefined): string {
  return zone === undefined ? '' : `; zone=${zone}`;
}

export function zoneIn(accept: string | null): string | undefined {
  return accept === null ? undefined : ZONE.exec(accept)?.[1];
}
