import { describe, expect, test } from 'vitest';
import {
  type Import,
  importsOf,
  nodesOf,
  nonEmpty,
  ourFiles,
  type SyntaxNode,
  textOf,
} from './source.ts';

/** The layers, from the innermost to the outermost. A file's folder determines its layer. */
const layers = {
  core: /^src\/shared\/core\/(?!schemas\/)/,
  feature: /^src\/shared\/(execution|outbox|dedup|delay|fifo|failures|registry|backends\/store)\//,
  backend: /^src\/(shared\/backends\/(?!store\/|transports\/)|documents\/)/,
  transport: /^src\/(shared\/backends\/transports|express)\//,
  schemas: /^src\/shared\/core\/schemas\//,
  lowLevel: /^src\/low-level\//,
  entry: /^src\/entry\//,
  connect: /^src\/connect\//,
  emulator: /^src\/emulator\//,
  testing: /^src\/testing\//,
  runtime: /^src\/runtime\//,
  operator: /^src\/operator\//,
  deployable: /^(functions|appengine)\//,
  stack: /^src\/stack\//,
  console: /^src\/console\//,
  command: /^src\/cli\//,
  servers: /^tools\/scripts\/servers\//,
  demo: /^demo\//,
} as const;
type Layer = keyof typeof layers;

const library = ['core', 'feature', 'backend', 'transport'] as const;

/**
 * The layers that each layer may import, in addition to packages. The prefix `type` allows only
 * type imports, and `late` allows dynamic imports.
 */
const allowed: Readonly<Record<Layer, readonly (Layer | `${'type' | 'late'} ${Layer}`)[]>> = {
  core: ['core'],
  feature: ['core', 'feature'],
  backend: ['core', 'feature', 'backend'],
  transport: ['core', 'feature', 'transport'],
  schemas: ['core', 'schemas'],
  lowLevel: [...library, 'lowLevel'],
  entry: [...library, 'lowLevel', 'type runtime', 'operator', 'connect', 'console', 'emulator'],
  connect: [
    ...library,
    'runtime',
    'operator',
    'type emulator',
    'connect',
    'late console',
    'late schemas',
  ],
  emulator: ['emulator', 'type core', 'schemas'],
  testing: [
    ...library,
    'runtime',
    'operator',
    'connect',
    'console',
    'emulator',
    'stack',
    'testing',
  ],
  runtime: [...library, 'runtime'],
  operator: [...library, 'runtime', 'operator'],
  deployable: [...library, 'runtime', 'operator', 'deployable'],
  stack: [...library, 'runtime', 'operator', 'emulator', 'deployable', 'stack'],
  console: [...library, 'runtime', 'operator', 'console', 'emulator'],
  command: [
    ...library,
    'emulator',
    'runtime',
    'operator',
    'stack',
    'deployable',
    'console',
    'command',
  ],
  servers: ['servers'],
  demo: [
    ...library,
    'lowLevel',
    'emulator',
    'runtime',
    'operator',
    'stack',
    'command',
    'servers',
    'demo',
  ],
};

const layerOf = (path: string) =>
  (Object.keys(layers) as Layer[]).find((layer) => layers[layer].test(path));
const isOurs = (target: string) =>
  /^(src|demo|functions|appengine|test|tools|examples)\//.test(target);
const isNodes = (target: string) => target.startsWith('node:');

/**
 * Packages that do not count as SDKs. The gRPC package creates the credentials for a Cloud Tasks
 * client, and the JSON packages only process plain data.
 */
const noSdks = new Set(['@grpc/grpc-js', 'canonicalize', 'json-p3']);

const files = ourFiles().filter((path) => path.endsWith('.ts') && layerOf(path) !== undefined);
const imports = new Map(files.map((path) => [path, importsOf(path)]));

/** @throws Error if the file is missing or belongs to no layer */
function importsIn(path: string): readonly Import[] {
  const found = imports.get(path);
  if (!found) throw new Error(`${path} is not a file of any layer`);
  return found;
}

const filesOf = (layer: Layer) => nonEmpty(files.filter((path) => layerOf(path) === layer));
const packagesOf = (path: string) =>
  new Set(
    importsIn(path)
      .map(({ target }) => target)
      .filter((target) => !isOurs(target)),
  );

/** One line for each import that the rule forbids. */
function offences(layer: Layer, forbidden: (imported: Import) => boolean): string[] {
  return filesOf(layer).flatMap((path) =>
    importsIn(path)
      .filter(forbidden)
      .map(({ target }) => `${path} imports ${target}`),
  );
}

describe('imports', () => {
  test('every library file belongs to a layer, and every layer has files', () => {
    expect(ourFiles('src').filter((path) => layerOf(path) === undefined)).toEqual([]);
    for (const layer of Object.keys(layers)) expect(files.map(layerOf)).toContain(layer);
  });

  test.each(Object.keys(layers) as Layer[])('%s files import only permitted layers', (layer) => {
    const mayImport = ({ target, typeOnly, isDeferred }: Import) => {
      const other = layerOf(target);
      if (other === undefined) return false;
      // The one file that may touch private members of the Pub/Sub client. It loads no package.
      if (layer === 'transport' && target === 'src/shared/backends/google/pubsub-internals.ts')
        return true;
      const ways = [
        other,
        ...(typeOnly ? ([`type ${other}`] as const) : []),
        ...(isDeferred ? ([`late ${other}`] as const) : []),
      ];
      return ways.some((way) => allowed[layer].includes(way));
    };
    expect(offences(layer, (imported) => isOurs(imported.target) && !mayImport(imported))).toEqual(
      [],
    );
  });

  test.each(['core', 'feature'] as const)(
    '%s files import no SDK, and from Node only async_hooks, crypto and timers',
    (layer) => {
      expect(
        offences(
          layer,
          ({ target }) =>
            !isOurs(target) &&
            !['node:async_hooks', 'node:crypto', 'node:timers'].includes(target) &&
            !noSdks.has(target),
        ),
      ).toEqual([]);
    },
  );

  test('core/ports.ts imports only types', () => {
    expect(
      nonEmpty(importsIn('src/shared/core/ports.ts')).filter(({ typeOnly }) => !typeOnly),
    ).toEqual([]);
  });

  test('each backend or transport file imports at most one SDK', () => {
    const several = [...filesOf('backend'), ...filesOf('transport')]
      .map((path) => [
        path,
        ...[...packagesOf(path)].filter((target) => !isNodes(target) && !noSdks.has(target)),
      ])
      .filter(([, ...sdks]) => sdks.length > 1);
    expect(several).toEqual([]);
  });

  test('entry points contain only re-exports', () => {
    const own = (path: string) =>
      nodesOf(textOf(path)).some(
        ({ type, body }) => type === 'Program' && !(body as SyntaxNode[]).every(isHandedOn),
      );
    const isHandedOn = ({ type, source }: SyntaxNode) =>
      type.startsWith('Export') && source !== null;
    expect(filesOf('entry').filter(own)).toEqual([]);
  });

  test('the emulator shares only the clock’s type and the schema validators with the library', () => {
    expect(
      offences('emulator', ({ target }) =>
        /^src\/shared\/(?!core\/schemas\/|core\/ports\.ts$)/.test(target),
      ),
    ).toEqual([]);
  });

  test('the emulator imports no Google Cloud client at run time', () => {
    expect(
      offences(
        'emulator',
        ({ target, typeOnly }) => target.startsWith('@google-cloud/') && !typeOnly,
      ),
    ).toEqual([]);
  });
});

/** The files and packages that a file loads through static imports, transitively. */
function loadedWith(path: string, seen = new Set<string>()): Set<string> {
  if (seen.has(path)) return seen;
  seen.add(path);
  if (!isOurs(path)) return seen;
  for (const { target, typeOnly, isDeferred } of importsIn(path))
    if (!typeOnly && !isDeferred) loadedWith(target, seen);
  return seen;
}

test.each([
  'src/entry/index.ts',
  'src/testing/doubles.ts',
  'src/shared/backends/transports/push.ts',
  'src/shared/backends/transports/pull.ts',
])('%s loads no package', (path) => {
  expect([...loadedWith(path)].filter((target) => !isOurs(target) && !isNodes(target))).toEqual([]);
});

test('pubsub-toolkit/testing loads the deployables only for startFunctions', () => {
  expect(loadedWith('src/testing/functions.ts')).toContain('express');
  expect(loadedWith('src/testing/index.ts')).not.toContain('express');
});

test('the package rule follows transitive imports, and fails for a missing file', () => {
  expect(loadedWith('src/entry/firestore.ts')).toContain('@google-cloud/firestore');
  expect(() => loadedWith('src/shared/entry/index.ts')).toThrow('is not a file of any layer');
});
