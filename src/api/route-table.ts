/**
 * The HTTP router. Routes are few and mostly static, so a map suffices and needs no compilation at
 * startup.
 */

type Methods<T> = Map<string, T>;

export interface FoundRoute<T> {
  readonly handler: T;
  readonly parameters: { readonly [name: string]: string };
}

const NONE = {};

/** Paths may have parameters, such as `/v1/tokens/:name`, but no wildcards. */
export class RouteTable<T> {
  readonly #plain: Map<string, Methods<T>> = new Map();
  readonly #withParameters: Map<
    string,
    { readonly pattern: RegExp; readonly methods: Methods<T> }
  > = new Map();

  add(method: string, path: string, handler: T): void {
    this.#methodsAt(path).set(method, handler);
  }

  match(method: string, path: string): FoundRoute<T> | null {
    const plain = this.#plain.get(path)?.get(method);
    if (plain !== undefined) return { handler: plain, parameters: NONE };
    for (const { pattern, methods } of this.#withParameters.values()) {
      const handler = methods.get(method);
      const found = handler && pattern.exec(path);
      if (found) return { handler, parameters: { ...found.groups } };
    }
    return null;
  }

  methodsOf(path: string): string[] {
    const found = new Set(this.#plain.get(path)?.keys());
    for (const { pattern, methods } of this.#withParameters.values()) {
      if (pattern.test(path)) for (const method of methods.keys()) found.add(method);
    }
    return [...found];
  }

  #methodsAt(path: string): Methods<T> {
    const known = this.#plain.get(path) ?? this.#withParameters.get(path)?.methods;
    if (known !== undefined) return known;
    const methods: Methods<T> = new Map();
    if (path.includes(':')) this.#withParameters.set(path, { pattern: patternOf(path), methods });
    else this.#plain.set(path, methods);
    return methods;
  }
}

function patternOf(path: string): RegExp {
  return new RegExp(`^${path.replaceAll('.', '\\.').replace(/:([a-zA-Z]+)/g, '(?<$1>[^/]+)')}$`);
}
