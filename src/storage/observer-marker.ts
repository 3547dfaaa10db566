/** The marker that prevents a member from starting on an observer's data directory. */

/** Stored as `Identity.promise` of an observer. */
export const OBSERVER_MARKER: string = '{"observer":true}';
