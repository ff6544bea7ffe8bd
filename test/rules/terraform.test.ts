import { readdirSync, readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { grants } from '../../tools/scripts/terraform-grants.ts';
import {
  readConfigurations,
  resourcesOf,
  terraformFolder,
} from '../../tools/scripts/terraform-hcl.ts';
import {
  documentedModules,
  grantRows,
  inputRows,
  renderTerraformReadme,
} from '../../tools/scripts/terraform-readme.ts';
import { renderSettings } from '../../tools/scripts/terraform-settings.ts';
import { importsOf, nonEmpty, ourFiles, textOf } from './source.ts';

const configurations = await readConfigurations();
const readme = readFileSync(`${terraformFolder}README.md`, 'utf8');
const source = [
  'src/shared',
  'src/low-level',
  'src/connect',
  'src/runtime',
  'functions',
  'appengine',
]
  .flatMap((folder) => ourFiles(folder).map(textOf))
  .join('\n');

/** The role needed to create, change and delete a resource, by resource type prefix. */
const rolesByType = {
  google_app_engine_application: 'appengine.appCreator',
  google_app_engine_standard: 'appengine.appAdmin',
  google_artifact_registry: 'artifactregistry.admin',
  google_cloud_run: 'run.admin',
  google_cloud_scheduler: 'cloudscheduler.admin',
  google_cloud_tasks: 'cloudtasks.admin',
  google_cloudfunctions2: 'cloudfunctions.admin',
  google_compute: 'compute.networkAdmin',
  google_firestore: 'datastore.owner',
  google_logging: 'logging.configWriter',
  google_memorystore: 'memorystore.admin',
  google_monitoring: 'monitoring.editor',
  google_network_connectivity: 'networkconnectivity.consumerNetworkAdmin',
  google_project_iam: 'resourcemanager.projectIamAdmin',
  google_project_service: 'serviceusage.serviceUsageAdmin',
  google_pubsub: 'pubsub.admin',
  google_redis: 'redis.admin',
  google_secret_manager: 'secretmanager.admin',
  google_service_account: 'iam.serviceAccountAdmin',
  google_storage: 'storage.admin',
  google_vpc_access: 'vpcaccess.admin',
};
/** The roles needed to act as a service account, and to run App Engine builds. */
const additionalRoles = ['iam.serviceAccountUser', 'cloudbuild.builds.editor'];

describe('terraform/README.md', () => {
  test('lists exactly the roles needed to create the resources', () => {
    const types = resourcesOf(configurations, /^google_/).map(({ type }) => type);
    const needed = types.map(
      (type) =>
        Object.entries(rolesByType).find(([start]) => type.startsWith(start))?.[1] ??
        `one for ${type}`,
    );
    const [, table = ''] =
      /^The account that runs Terraform .*\n((?:\n|\|.*\n)+)/m.exec(readme) ?? [];
    const given = [...table.matchAll(/`roles\/([\w.]+)`/g)].map(([, role]) => role);
    expect(given.sort()).toEqual([...new Set([...needed, ...additionalRoles])].sort());
  });

  test.each(documentedModules)(
    'terraform/%sREADME.md is up to date (`npm run readme` updates it)',
    (module) => {
      const text = readFileSync(`${terraformFolder}${module}README.md`, 'utf8');
      expect(renderTerraformReadme(text, configurations, module)).toBe(text);
    },
  );

  test('has a row for each attribute, and cannot be generated if one has no description', () => {
    const type = 'object({\n  name = string\n  size = optional(number, 1)\n})';
    const description = 'The cache.\n\n- `name`: Its name.\n';
    expect(() => inputRows('cache', { type, description })).toThrow(
      'the description of var.cache must list name, size, in this order',
    );
    expect(inputRows('cache', { type, description: `${description}- \`size\`: In GB.\n` })).toEqual(
      [
        '| `cache` | object |  | The cache. |',
        '| `cache.name` | `string` | required | Its name. |',
        '| `cache.size` | `number` | `1` | In GB. |',
      ],
    );
  });

  test('cannot be generated with a missing, unknown or misattributed grant', () => {
    expect(() => grantRows(configurations, grants.slice(1))).toThrow(
      'tools/scripts/terraform-grants.ts does not say what these are for: modules/functions google_cloud_run_v2_service_iam_member.invoker',
    );
    const [first] = grants;
    if (!first) throw new Error('there is no grant');
    expect(() =>
      grantRows(configurations, [{ ...first, member: 'allUsers' }, ...grants.slice(1)]),
    ).toThrow(
      /\.invoker is for \$\{google_service_account\.invoker\.member\}; it is described for allUsers/,
    );
    expect(() =>
      grantRows(configurations, [
        ...grants,
        { ...first, at: 'modules/topic google_pubsub_topic_iam_member.all' },
      ]),
    ).toThrow('there is no grant modules/topic google_pubsub_topic_iam_member.all');
  });
});

test.each(readdirSync(`${terraformFolder}examples`))(
  'terraform/examples/%s links the preparation of the project, and has the output for doctor',
  (name) => {
    const read = (file: string) =>
      readFileSync(`${terraformFolder}examples/${name}/${file}`, 'utf8');
    expect(read('README.md')).toContain(
      '[Prepare the project](../../../docs/deploying.md#prepare-the-project)',
    );
    expect(read('outputs.tf')).toContain('output "environment" {');
  },
);

describe('terraform/settings.json', () => {
  test('is up to date (`npm run readme` updates it)', () => {
    expect(readFileSync(`${terraformFolder}settings.json`, 'utf8')).toBe(renderSettings());
  });
});

describe('terraform/firestore.indexes.json', () => {
  const { fieldOverrides } = JSON.parse(
    readFileSync(`${terraformFolder}firestore.indexes.json`, 'utf8'),
  );

  test('disables automatic indexing for every collection', () => {
    const named = [...source.matchAll(/refix\}(ptk-[a-z-]+)[`/]/g)].map(
      ([, collection]) => collection,
    );
    const exempt = fieldOverrides.filter(
      ({ fieldPath }: Record<string, string>) => fieldPath === '*',
    );
    expect(
      exempt.map(({ collectionGroup }: Record<string, string>) => collectionGroup).sort(),
    ).toEqual([...new Set(nonEmpty(named))].sort());
  });
});

describe('alerts', () => {
  const observability = readFileSync(`${terraformFolder}modules/observability/main.tf`, 'utf8');
  const textsIn = (list: string) =>
    [...list.matchAll(/"([^"]+)\\?"/g)].map(([, message = '']) => message.replace('\\', ''));
  /**
   * The log messages that alerts watch for, in the logs of the functions or the release service.
   */
  const alertsOn = (logs: string) => [
    ...[
      ...observability.matchAll(new RegExp(`logs +=.*${logs}.*\\n +messages = \\[(.*)\\]`, 'g')),
    ].flatMap(([, list = '']) => textsIn(list)),
    ...[
      ...observability.matchAll(
        new RegExp(`${logs}[^}]*\\} AND jsonPayload\\.message = \\\\(".*")`, 'g'),
      ),
    ].flatMap(([, text = '']) => textsIn(text)),
  ];
  const deployables = { function_logs: 'functions/index.ts', release_logs: 'appengine/main.ts' };

  /** The source text of a file and of all project files that it imports at run time. */
  const sourceWithImports = (path: string, seen = new Set<string>()): string => {
    if (seen.has(path) || !path.endsWith('.ts')) return '';
    seen.add(path);
    const imported = importsOf(path).filter(({ typeOnly }) => !typeOnly);
    return [textOf(path), ...imported.map(({ target }) => sourceWithImports(target, seen))].join(
      '\n',
    );
  };

  /**
   * Whether the source has the log message, literally or as the template `${what} not published`.
   */
  const isLogged = (message: string, text: string): boolean => {
    const [, what, rest] = /^(\w+(?: letter)?) (not published)$/.exec(message) ?? [];
    return (
      text.includes(`'${message}'`) ||
      (what !== undefined && text.includes(`'${what}'`) && text.includes(`\${what} ${rest}`))
    );
  };

  test.each(Object.entries(deployables))(
    'on %s match the deployable’s log messages exactly',
    (logs, path) => {
      const text = sourceWithImports(path);
      const messages = alertsOn(logs);
      expect(messages.length).toBeGreaterThanOrEqual(4);
      expect(messages.filter((message) => !isLogged(message, text))).toEqual([]);
      expect(isLogged('stream stands still', text)).toBe(false);
    },
  );

  test('filter by resource type', () => {
    const filters = [...observability.matchAll(/filter += "(.*)"$/gm)].map(
      ([, filter = '']) => filter,
    );
    expect(filters.length).toBeGreaterThan(5);
    expect(
      filters.filter(
        (filter) => !/^\$\{(local\.(in_|release_logs)|each\.value\.logs)/.test(filter),
      ),
    ).toEqual([]);
  });
});
