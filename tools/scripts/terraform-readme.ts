import { readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { grants, libraryGrants } from './terraform-grants.ts';
import {
  type Body,
  type Configuration,
  readConfigurations,
  resourcesOf,
  terraformFolder,
} from './terraform-hcl.ts';
import { renderSettings } from './terraform-settings.ts';

type Configurations = ReadonlyMap<string, Configuration>;

const code = (text: string): string => (text === '' ? '' : `\`${text}\``);
const row = (...cells: readonly string[]): string =>
  `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`;

/**
 * The modules that users call, by the prefix of their files, each with the grants that its README
 * describes.
 */
const documented = { '': grants, 'modules/library/': libraryGrants };
export type Documented = keyof typeof documented;
export const documentedModules = Object.keys(documented) as readonly Documented[];

/** Object variables that take an output of another module, so that users set no attribute. */
const passedWhole = ['release'];

const blocksOf = (
  configurations: Configurations,
  module: Documented,
  block: 'variable' | 'output',
) =>
  [...configurations]
    .filter(([file]) => file.replace(/[^/]+$/, '') === module)
    .flatMap(([, configuration]) =>
      Object.entries(configuration[block] ?? {}).flatMap(([name, [body]]) =>
        body ? [{ name, body }] : [],
      ),
    );

/** The attributes of an object type, which `terraform fmt` puts on one line each. */
const attributesOf = (type: string) =>
  [...type.matchAll(/^\s*(\w+)\s*= (.+)$/gm)].map(([, name = '', declared = '']) => {
    const [, optional, value = 'null'] =
      /^optional\((\w+(?:\(.*?\))?)(?:, (.*))?\)$/.exec(declared) ?? [];
    return { name, type: optional ?? declared, preset: optional ? code(value) : 'required' };
  });

/**
 * The rows of a variable. The description of an object ends with a list that has one item for each
 * attribute, and each item becomes a row.
 * @throws Error if the list and the type have different attributes
 */
export function inputRows(name: string, body: Body): readonly string[] {
  const type = String(body.type).replace(/^\$\{|\}$/g, '');
  const isMap = type.startsWith('map(object(');
  const isObject = isMap || type.startsWith('object(');
  const [about = '', ...items] = String(body.description)
    .trim()
    .split(/\s*^- /m);
  const preset = 'default' in body ? code(JSON.stringify(body.default)) : 'required';
  if (!isObject) return [row(code(name), code(type), preset, about)];

  const described = new Map(
    items.map((item) => [/^`(\w+)`: /.exec(item)?.[1], item.replace(/^\S+ /, '')]),
  );
  const attributes = passedWhole.includes(name) ? [] : attributesOf(type);
  const names = attributes.map((attribute) => attribute.name);
  if (names.join() !== [...described.keys()].join())
    throw new Error(`the description of var.${name} must list ${names.join(', ')}, in this order`);
  return [
    row(code(name), isMap ? 'map of objects' : 'object', '', about),
    ...attributes.map((attribute) =>
      row(
        code(`${name}${isMap ? '[…]' : ''}.${attribute.name}`),
        code(attribute.type),
        attribute.preset,
        described.get(attribute.name) ?? '',
      ),
    ),
  ];
}

const outputs = (configurations: Configurations, module: Documented): readonly string[] =>
  blocksOf(configurations, module, 'output').map(({ name, body }) =>
    row(code(name), String(body.description)),
  );

/** The kind of resource that a grant applies to, by the grant's resource type. */
const kinds: Readonly<Record<string, string>> = {
  google_artifact_registry_repository_iam_member: 'repository',
  google_cloud_run_v2_service_iam_member: 'Cloud Run service',
  google_cloud_tasks_queue_iam_member: 'queue',
  google_project_iam_member: 'project',
  google_pubsub_schema_iam_member: 'schema',
  google_pubsub_subscription_iam_member: 'subscription',
  google_pubsub_topic_iam_member: 'topic',
  google_secret_manager_secret_iam_member: 'secrets',
  google_service_account_iam_member: 'account',
  google_storage_bucket_iam_member: 'bucket',
};

/**
 * One table row for each grant in the Terraform code.
 * @throws Error if a grant is only in the code or only in the descriptions, or its member differs
 *   between them
 */
export function grantRows(
  configurations: Configurations,
  described = grants,
  elsewhere = libraryGrants,
): readonly string[] {
  const found = new Map(
    resourcesOf(configurations, /_iam_(member|binding|policy)$/).map((grant) => [
      `${grant.folder} ${grant.type}.${grant.name}`,
      grant,
    ]),
  );
  const unknown = [...found.keys()].filter(
    (at) => ![...described, ...elsewhere].some((grant) => grant.at === at),
  );
  if (unknown.length > 0)
    throw new Error(
      `tools/scripts/terraform-grants.ts does not say what these are for: ${unknown.join(', ')}`,
    );
  return described.map(({ at, member, who, which, why }) => {
    const grant = found.get(at);
    const [, type = ''] = /^\S+ (\w+)\./.exec(at) ?? [];
    if (!grant) throw new Error(`there is no grant ${at}`);
    if (grant.body.member !== member)
      throw new Error(`${at} is for ${String(grant.body.member)}; it is described for ${member}`);
    return row(
      who,
      code(roleOf(grant.body, at)),
      [kinds[type], which].filter(Boolean).join(' '),
      why,
    );
  });
}

function roleOf({ role }: Body, at: string): string {
  if (typeof role !== 'string' || !role.startsWith('roles/'))
    throw new Error(`${at} has no literal role`);
  return role;
}

/** The README of a module, with its tables regenerated from the Terraform code. */
export function renderTerraformReadme(
  text: string,
  configurations: Configurations,
  module: Documented = '',
): string {
  const rows = grantRows(configurations, documented[module], Object.values(documented).flat());
  const tables = {
    inputs: blocksOf(configurations, module, 'variable').flatMap(({ name, body }) =>
      inputRows(name, body),
    ),
    outputs: outputs(configurations, module),
    grants: rows,
  };
  return Object.entries(tables).reduce((whole, [name, rows]) => {
    const marked = new RegExp(`(<!-- ${name} -->\n\\|.*\n\\|.*\n)(?:\\|.*\n)*(?=<!-- end -->)`);
    if (!marked.test(whole))
      throw new Error(
        `terraform/${module}README.md has no table between <!-- ${name} --> and <!-- end -->`,
      );
    return whole.replace(marked, (_, head) => `${head}${rows.join('\n')}\n`);
  }, text);
}

/** Writes the generated files in `terraform/`. */
export async function writeTerraform(): Promise<void> {
  writeFileSync(`${terraformFolder}settings.json`, renderSettings());
  const configurations = await readConfigurations();
  for (const module of documentedModules) {
    const readme = `${terraformFolder}${module}README.md`;
    writeFileSync(
      readme,
      renderTerraformReadme(readFileSync(readme, 'utf8'), configurations, module),
    );
  }
}

if (process.argv[1] === fileURLToPath(import.meta.url)) await writeTerraform();
