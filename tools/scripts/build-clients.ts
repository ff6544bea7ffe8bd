import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { rolldown } from 'rolldown';
import type { ClientName } from '../../src/shared/backends/packages.ts';

const entries: Readonly<Record<ClientName, string>> = {
  auth: 'google-auth-library',
  firestore: '@google-cloud/firestore',
  pubsub: '@google-cloud/pubsub',
  // `redis` only adds the commands of Redis modules to this client, and the toolkit sends none of
  // them.
  redis: '@redis/client',
  tasks: './tools/scripts/build-tasks-entry.ts',
  undici: 'undici',
};

/**
 * The Cloud Tasks client reads JSON files by paths relative to its own folder, which a bundler
 * cannot follow. So its chunk and copies of those files keep the package's layout. The package's
 * main module would add two beta clients and 4 MB of message classes.
 */
const tasks = {
  name: '@google-cloud/tasks',
  folder: 'build/cjs/src/v2',
  files: [
    'build/cjs/src/v2/cloud_tasks_client_config.json',
    'build/protos/protos.json',
    'package.json',
  ],
};

/**
 * Bundles the unmodified clients into a folder: `NAME.cjs` for each, and chunks for the modules
 * that they share.
 * @returns the files that went into the bundles
 */
export async function buildClients(root: string, folder: string): Promise<readonly string[]> {
  const installedTasks = join(root, 'node_modules', tasks.name);
  const built = await rolldown({
    cwd: root,
    input: entries,
    platform: 'node',
    preserveEntrySignatures: 'allow-extension',
    // The `require` condition gives all clients one copy of a package that also has an ES module
    // build.
    resolve: {
      conditionNames: ['node', 'require'],
      alias: { [tasks.name]: join(installedTasks, tasks.folder, 'index.cjs') },
    },
  });
  const { output } = await built.write({
    dir: folder,
    format: 'cjs',
    entryFileNames: '[name].cjs',
    chunkFileNames: ({ name }) =>
      name === 'tasks-client' ? `tasks/${tasks.folder}/client.cjs` : 'shared-[hash].cjs',
    codeSplitting: {
      includeDependenciesRecursively: false,
      groups: [{ name: 'tasks-client', test: /node_modules\/@google-cloud\/tasks\// }],
    },
    comments: false,
    minify: false,
  });
  await built.close();
  for (const file of tasks.files) cpSync(join(installedTasks, file), join(folder, 'tasks', file));
  return output.flatMap((chunk) => (chunk.type === 'chunk' ? chunk.moduleIds : []));
}
