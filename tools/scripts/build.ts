import {
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { type Zippable, zipSync } from 'fflate';
import { rolldown } from 'rolldown';
import { clientsFolder } from '../../src/shared/backends/packages.ts';
import { buildClients } from './build-clients.ts';
import { inputsDigest, stampBuild } from './build-inputs.ts';
import { type LockedPackages, lockOf } from './build-lock.ts';
import { noticesOf } from './build-notices.ts';
import { buildPackage, isPackage } from './build-package.ts';

/**
 * Builds the package into `dist/` or the given folder, and each deployable into `deploy/NAME/` and
 * `deploy/NAME.zip` inside that folder.
 */
const root = join(import.meta.dirname, '../..');
const target = resolve(process.argv[2] ?? join(root, 'dist'));
/**
 * The build is written to a sibling folder and then moved, so that no process sees a partial build.
 */
const dist = mkdtempSync(join(dirname(target), '.dist-'));
chmodSync(dist, 0o755);
process.once('exit', () => rmSync(dist, { recursive: true, force: true }));
/** The versions that the tests run with. */
const tested: LockedPackages = JSON.parse(
  readFileSync(join(root, 'package-lock.json'), 'utf8'),
).packages;
const jsonOf = (value: object): string => `${JSON.stringify(value, null, 2)}\n`;

const deployables = [
  {
    name: 'functions',
    entry: 'functions/index.ts',
    bundle: 'index.mjs',
    uses: [
      '@google-cloud/cloud-sql-connector',
      '@google-cloud/firestore',
      '@google-cloud/functions-framework',
      '@google-cloud/pubsub',
      '@google-cloud/tasks',
      '@grpc/grpc-js',
      '@opentelemetry/api',
      'canonicalize',
      'google-auth-library',
      'json-p3',
      'pg',
      'redis',
      'undici',
    ],
    files: [],
    scripts: { start: 'functions-framework' },
  },
  {
    name: 'appengine',
    entry: 'appengine/main.ts',
    bundle: 'app.mjs',
    uses: [
      '@google-cloud/cloud-sql-connector',
      '@google-cloud/firestore',
      '@google-cloud/pubsub',
      '@google-cloud/tasks',
      '@grpc/grpc-js',
      '@opentelemetry/api',
      'croner',
      'express',
      'google-auth-library',
      'pg',
      'redis',
    ],
    files: ['appengine/app.yaml'],
    scripts: { start: 'node app.mjs' },
  },
];

/**
 * Small packages that are inlined into a deployable's main file. Copies of OpenTelemetry's API
 * share one global, so a user's SDK still receives the toolkit's metrics.
 */
const inlined = ['@exodus/bytes', '@opentelemetry/api', 'canonicalize', 'croner', 'json-p3'];

/** A zip file stores local times and file modes. Fixed values make the archive reproducible. */
const zipTime = '2020-01-01T00:00:00';

// Read before the build, so that a file that changes meanwhile makes the build stale.
stampBuild(dist, inputsDigest(root));
await buildPackage(root, dist);
const clients = join(dist, clientsFolder);
const inClients = await buildClients(root, clients);
for (const deployable of deployables) await buildDeployable(deployable);
rmSync(clients, { recursive: true });
// The first `npx pubsub-toolkit` in a checkout also builds. An unchanged build is not replaced, so
// that running processes keep their folder.
if (!isSame(dist, target)) {
  const before = `${dist}-before`;
  if (existsSync(target)) renameSync(target, before);
  renameSync(dist, target);
  rmSync(before, { recursive: true, force: true });
}

function filesIn(folder: string): string[] {
  return readdirSync(folder, { recursive: true, withFileTypes: true }).flatMap((entry) =>
    entry.isFile() ? [relative(folder, join(entry.parentPath, entry.name))] : [],
  );
}

function isSame(folder: string, other: string): boolean {
  if (!existsSync(other)) return false;
  const files = filesIn(folder);
  return (
    files.length === filesIn(other).length &&
    files.every(
      (file) =>
        existsSync(join(other, file)) &&
        readFileSync(join(folder, file)).equals(readFileSync(join(other, file))),
    )
  );
}

async function buildDeployable({
  name,
  entry,
  bundle,
  uses,
  files,
  scripts,
}: (typeof deployables)[number]): Promise<void> {
  const folder = join(dist, 'deploy', name);
  mkdirSync(folder, { recursive: true });
  const built = await rolldown({
    input: join(root, entry),
    platform: 'node',
    external: (id) => isPackage(id) && !inlined.some((name) => `${id}/`.startsWith(`${name}/`)),
    resolve: {
      conditionNames: ['esnext', 'import', 'node', 'default'],
      mainFields: ['module', 'main'],
    },
    // The library imports clients for factories that no deployable calls.
    treeshake: { moduleSideEffects: 'no-external' },
  });
  const { output } = await built.write({
    file: join(folder, bundle),
    codeSplitting: false,
    format: 'esm',
    sourcemap: false,
    minify: false,
    comments: false,
  });
  await built.close();
  const imported = output
    .flatMap((chunk) => (chunk.type === 'chunk' ? [...chunk.imports, ...chunk.dynamicImports] : []))
    .filter((id) => !id.startsWith('node:'));
  const undeclared = imported.filter((id) => !uses.includes(id));
  if (undeclared.length > 0)
    throw new Error(
      `${name} imports ${undeclared.join(', ')}, which its package.json does not declare`,
    );
  // Bundled packages are also listed as dependencies, because a module sink may import them.
  const dependencies = Object.fromEntries(
    uses.map((id) => [id, tested[`node_modules/${id}`]?.version ?? '']),
  );
  const ownManifest = {
    name: `pubsub-toolkit-${name}`,
    private: true,
    type: 'module',
    main: bundle,
    engines: { node: '26' },
    scripts,
    dependencies,
  };
  writeFileSync(join(folder, 'package.json'), jsonOf(ownManifest));
  for (const file of files)
    cpSync(join(root, file), join(folder, file.slice(file.lastIndexOf('/') + 1)));
  cpSync(clients, join(folder, clientsFolder), { recursive: true });
  writeFileSync(
    join(folder, 'THIRD-PARTY-NOTICES.txt'),
    noticesOf([...output[0].moduleIds, ...inClients]),
  );
  // The folder gets no lock file: users add packages to its package.json by hand, and `npm ci`
  // refuses a lock file that lacks them.
  const lock = join(folder, 'package-lock.json');
  writeFileSync(lock, jsonOf(lockOf(ownManifest, tested)));
  writeFileSync(`${folder}.zip`, zipFolder(folder));
  rmSync(lock);
}

function zipFolder(folder: string): Uint8Array {
  const entries: Zippable = {};
  for (const file of filesIn(folder).sort())
    entries[file] = [
      readFileSync(join(folder, file)),
      { mtime: zipTime, os: 3, attrs: 0o644 << 16 },
    ];
  return zipSync(entries, { level: 6 });
}
