import { readFileSync } from 'node:fs';
import { type Plugin, rolldown } from 'rolldown';
import type { ClientName } from '../src/shared/packages.ts';
import { inLatin } from './build-package.ts';
import { withServices } from './build-protos.ts';
import { edits, leftOut, services } from './build-trims.ts';

/** The `Clients` of `src/shared/packages.ts`, each from the narrowest module that has it. */
const entries: Readonly<Record<ClientName, string>> = {
  auth: `export const { GoogleAuth, OAuth2Client } = require('google-auth-library');`,
  firestore: `export const { Firestore } = require('@google-cloud/firestore');`,
  pubsub: `export const { PubSub } = require('@google-cloud/pubsub');`,
  redis: `export const createClient = require('@redis/client/dist/lib/client/index.js').default.create;`,
  tasks: `export const { CloudTasksClient } = require('./node_modules/@google-cloud/tasks/build/cjs/src/v2/index.cjs');
    export const { grpc } = require('google-gax');`,
};

const pathOf = (id: string): string => id.slice(id.indexOf('node_modules/') + 'node_modules/'.length);

/** Modules that exist in the bundles alone. */
const own: Readonly<Record<string, string>> = {
  ...Object.fromEntries(Object.entries(entries).map(([name, code]) => [`ptk:${name}`, code])),
  'ptk:installed': `const { existsSync } = require('node:fs');
    const { join } = require('node:path');
    const load = require('node:module').createRequire(__filename);
    exports.path = (path) => load.resolve.paths(path).map((folder) => join(folder, path)).find(existsSync) ?? path;
    exports.late = (path) => {
      const loaded = () => load(exports.path(path));
      return new Proxy(function () {}, {
        get: (_, name) => name === '__esModule' || loaded()[name],
        apply: (_, self, given) => Reflect.apply(loaded(), self, given),
        construct: (_, given) => Reflect.construct(loaded(), given),
      });
    };`,
};

/**
 * Bundles the clients into a folder, `NAME.cjs` each and chunks for what they share.
 * @returns the files that went into them
 */
export async function buildClients(root: string, folder: string): Promise<readonly string[]> {
  const unmet = new Set([...leftOut, ...Object.keys(services), ...Object.keys(edits)]);
  const plugin: Plugin = {
    name: 'clients',
    resolveId: { filter: { id: /^ptk:/ }, handler: (id) => id },
    load(id) {
      if (!id.includes('node_modules/')) return own[id];
      const path = pathOf(id);
      unmet.delete(path);
      if (leftOut.includes(path)) return `module.exports = require('ptk:installed').late('${path}');`;
      const text = readFileSync(id, 'utf8');
      // V8 reads JSON faster than an object literal.
      if (path.endsWith('.json'))
        return {
          code: `module.exports = JSON.parse(${JSON.stringify(JSON.stringify(trimmed(path, JSON.parse(text))))});`,
          moduleType: 'js',
        };
      return edited(path, text).replace(/\b__dirname\b/g, `require('ptk:installed').path('${path.replace(/\/[^/]+$/, '')}')`);
    },
    generateBundle(_, files) {
      for (const file of Object.values(files)) if (file.type === 'chunk') file.code = inLatin(file.code);
    },
  };
  const input = Object.fromEntries(Object.keys(entries).map((name) => [name, `ptk:${name}`]));
  const built = await rolldown({ cwd: root, input, platform: 'node', plugins: [plugin] });
  const { output } = await built.write({
    dir: folder,
    format: 'cjs',
    entryFileNames: '[name].cjs',
    chunkFileNames: 'shared-[hash].cjs',
    comments: false,
    minify: false,
  });
  await built.close();
  if (unmet.size > 0) throw new Error(`scripts/build-trims.ts names ${[...unmet].join(', ')}, which no client loads`);
  return output.flatMap((chunk) => (chunk.type === 'chunk' ? chunk.moduleIds : []));
}

const trimmed = (path: string, json: object): object => (services[path] ? withServices(json, services[path]) : json);

const edited = (path: string, original: string): string =>
  (edits[path] ?? []).reduce((text, [found, written]) => {
    if (text.search(found) === -1) throw new Error(`scripts/build-trims.ts changes ${found} in ${path}, which has none`);
    return text.replace(found, written);
  }, original);
