/** Every name that a program could reach in a release still exists: in its types, and on a running node. */

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  API,
  type Checker,
  type Symbol as Member,
  SignatureKind,
  SymbolFlags,
  type Type,
  TypeFlags,
  type UnionType,
} from 'typescript/sync';
import { beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { startNode } from '../../../src/exports/index.ts';
import { ciOrCampaign } from '../../support/campaign.ts';
import {
  NEWEST_RELEASE,
  RELEASES,
  releasedBuild,
  releasedPackage,
} from '../../support/released.ts';
import { ROOT } from '../../support/source.ts';
import { bundleWorker, MISSING_WORKERD, WorkerdProcess } from '../../support/workerd-kit.ts';

/** Members whose contents are not compared: the node's internal state, and the version number. */
const OPAQUE = /\.(inside|VERSION)$/;

/** Members that only Quorlite's own code used, although a public type leads to them. */
const REMOVED_INTERNALS: readonly RegExp[] = [
  /\.engine\.(late|parts\.cold|.*\.hasWholeReals)$/,
  /\.engine\..*\.pin\(\)\.retainedBytes$/,
  /\.write\(1\)\(1\)\.above$/,
  /\.withSession\(\)\.executor\.connection$/,
  /\.backups\.compactableIndex$/,
  /\.openExport\(\)\.createStore$/,
  /\.session\.transaction\(1\)\(1\)\.(open|running|overlapped)$/,
  /\.connection\.begin\(\)\.watch\.hasReturned$/,
];

/** Walks the types of two releases in parallel, and collects the paths that only the older one has. */
class Comparison {
  readonly missing: string[] = [];
  readonly visited = new Set<string>();
  readonly #checker: Checker;

  constructor(checker: Checker) {
    this.#checker = checker;
  }

  members(path: string, old: readonly Member[], current: readonly Member[]): void {
    for (const name of new Set(old.map((member) => member.name))) {
      // Private fields, and properties with a symbol as their key.
      if (/[#@]/.test(name)) continue;
      const named = (members: readonly Member[]) =>
        members.filter((one) => one.name === name).flatMap((one) => this.#typesOf(one));
      const found = named(current);
      if (found.length === 0) this.missing.push(`${path}.${name}`);
      else if (!OPAQUE.test(`${path}.${name}`)) this.#types(`${path}.${name}`, named(old), found);
    }
  }

  #typesOf(given: Member): Type[] {
    const checker = this.#checker;
    const member = given.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(given) : given;
    return [
      ...(member.flags & SymbolFlags.Type ? [checker.getDeclaredTypeOfSymbol(member)] : []),
      ...(member.flags & SymbolFlags.Value ? [checker.getTypeOfSymbol(member)!] : []),
    ];
  }

  /** The members of a union, and the contents of arrays and promises. */
  #flatten(type: Type, seen: Set<Type> = new Set()): Type[] {
    if (seen.has(type)) return [];
    seen.add(type);
    const isContainer = /^(Promise|(Readonly)?Array)$/.test(type.getSymbol()?.name ?? '');
    const parts =
      type.flags & TypeFlags.Union
        ? (type as UnionType).getTypes()
        : isContainer && this.#checker.getTypeArguments(type as never);
    return parts ? parts.flatMap((part) => this.#flatten(part, seen)) : [type];
  }

  #types(path: string, before: readonly Type[], after: readonly Type[]): void {
    const checker = this.#checker;
    const [old, current] = [before, after].map((types) => [
      ...new Set(types.flatMap((type) => this.#flatten(type))),
    ]) as [Type[], Type[]];
    const key = [old, current].map((types) => [...new Set(types.map(idOf))]).join(' ');
    if (this.visited.has(key)) return;
    this.visited.add(key);
    for (const literal of old.filter(({ flags }) => flags & TypeFlags.StringLiteral)) {
      if (!current.some((type) => checker.isTypeAssignableTo(literal, type)))
        this.missing.push(`${path} = ${checker.typeToString(literal)}`);
    }
    const own = old.filter(
      (type) => type.flags & (TypeFlags.Object | TypeFlags.Intersection) && isOwn(type.getSymbol()),
    );
    if (own.length === 0) return;
    if (path.length > 400) throw new Error(`the type expands without end: ${path}`);
    const properties = (types: Type[]) =>
      types.flatMap((type) => checker.getPropertiesOfType(type));
    this.members(
      path,
      properties(own).filter((member) => member.declarations.length > 0 && isOwn(member)),
      properties(current),
    );
    // Position 0 is the result.
    const [oldCalls, calls] = [own, current].map((types) =>
      types
        .flatMap((type) =>
          [SignatureKind.Call, SignatureKind.Construct].flatMap((kind) =>
            checker.getSignaturesOfType(type, kind),
          ),
        )
        .map((call) => [
          checker.getReturnTypeOfSignature(call),
          ...checker.getTypeOfSymbol(call.getParameters()),
        ]),
    );
    for (let at = 0; oldCalls!.some((call) => at < call.length); at++) {
      const typesAt = (all: typeof calls) => all!.flatMap((call) => call[at] ?? []);
      this.#types(`${path}(${at || ''})`, typesAt(oldCalls), typesAt(calls));
    }
  }
}

/** Generic types can expand without end, so a type is identified by its declaration. */
function idOf(type: Type): string {
  const declaration = type.getSymbol()?.declarations[0];
  return declaration ? `${declaration.path}:${declaration.index}` : String(type.id);
}

/** Whether a release declares it, and not a dependency or the standard library. */
function isOwn(member: Member | undefined): boolean {
  const path = member?.declarations[0]?.path;
  return path === undefined || /\.released\/\w+\/(src|wasm)\//.test(path);
}

/** The source file of each entry point of a package. */
function entryPoints(folder: string): Map<string, string> {
  const { exports } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
  const files = new Map<string, string>();
  for (const [name, conditions] of Object.entries(exports)) {
    const source = /src\/[\w/-]+(?=\.d\.ts)/.exec(JSON.stringify(conditions));
    if (source) files.set(`quorlite${name.slice(1)}`, join(folder, `${source[0]}.ts`));
  }
  return files;
}

/** The paths of an object's defined members, including inherited ones. */
function memberPaths(object: object, depth: number, path: string = 'node'): string[] {
  const paths: string[] = [];
  for (
    let owner = object;
    owner && owner !== Object.prototype;
    owner = Object.getPrototypeOf(owner)
  ) {
    for (const name of Object.getOwnPropertyNames(owner)) {
      const value: unknown = Reflect.get(object, name);
      if (value === undefined || name === 'constructor') continue;
      const own = `${path}.${name}`;
      paths.push(own);
      if (depth > 1 && typeof value === 'object' && value !== null && !OPAQUE.test(own))
        paths.push(...memberPaths(value, depth - 1, own));
    }
  }
  return paths;
}

// The newest release has the names of all earlier ones.
describe.each(ciOrCampaign([NEWEST_RELEASE], RELEASES))('release %s', (release) => {
  beforeAll(() => void releasedBuild(release));

  test('its exports, members, options and string constants are still declared', {
    timeout: 240_000,
  }, () => {
    const [old, current] = [entryPoints(releasedBuild(release)), entryPoints(ROOT)];
    expect([...current.keys()]).toEqual(expect.arrayContaining([...old.keys()]));
    const folder = mkdtempSync(join(tmpdir(), 'quorlite-names-'));
    const api = new API({ cwd: ROOT });
    onTestFinished(() => {
      api.close();
      rmSync(folder, { recursive: true });
    });
    const config = join(folder, 'tsconfig.json');
    const files = [...old.values(), ...current.values()];
    const compilerOptions = { typeRoots: [join(ROOT, 'node_modules/@types')] };
    writeFileSync(
      config,
      JSON.stringify({ extends: join(ROOT, 'tsconfig.json'), compilerOptions, files, include: [] }),
    );
    const { checker, program } = api
      .createSnapshot({ openProjects: [config] })
      .getConfiguredProject(config)!;
    const exportsOf = (file: string) =>
      checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(file)!)!);
    const comparison = new Comparison(checker);
    for (const [name, file] of old)
      comparison.members(name, exportsOf(file), exportsOf(current.get(name)!));
    const isPublic = (path: string) => !REMOVED_INTERNALS.some((form) => form.test(path));
    expect(comparison.missing.filter(isPublic)).toEqual([]);
    expect(comparison.visited.size).toBeGreaterThan(200);
  });

  test('its node and observer have no member that the current ones lack', async () => {
    async function pathsOf(start: typeof startNode): Promise<string[]> {
      const common = { storage: 'memory', log: 'silent' } as const;
      const node = await start({ ...common, listen: '127.0.0.1:0' });
      onTestFinished(() => node.shutdown());
      const observer = await start({ ...common, observe: [node.url] });
      onTestFinished(() => observer.shutdown());
      await node.service.loadRest?.();
      return [...memberPaths(node, 3), ...memberPaths(observer, 3, 'observer')];
    }
    const old = await pathsOf((await releasedPackage(release)).startNode);
    const current = await pathsOf(startNode);
    expect(old.filter((path) => !current.includes(path))).toEqual([]);
  });
});

test.skipIf(MISSING_WORKERD)(
  `a subclass of QuorliteNode can use the deprecated members ${MISSING_WORKERD}`,
  { timeout: 120_000 },
  async () => {
    const worker = await WorkerdProcess.create();
    onTestFinished(() => worker.destroy());
    const entry = join(worker.folder, 'entry.js');
    writeFileSync(
      entry,
      `import { createWorker, QuorliteNode as Base } from 'quorlite/worker';
      export default createWorker();
      export class QuorliteNode extends Base {
        openNode(id) { return (this.node = super.openNode(id)); }
        async fetch(request) {
          await super.fetch(request);
          const { service, client, uses, configured, naps } = this.node;
          await service.loadRest();
          const rows = await client.query('SELECT 1 AS n');
          return Response.json({ rows, uses, configured, naps, entries: service.feed().entriesBehind(1e9, 1) });
        }
      }`,
    );
    await bundleWorker(worker.folder, { entry });
    await worker.start();
    const count = expect.any(Number);
    expect(await (await worker.get('/v1/version')).json()).toEqual({
      rows: [{ n: 1 }],
      uses: count,
      configured: count,
      naps: false,
      entries: [],
    });
  },
);
