import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, describe, expect, test } from 'vitest';
import { lintFindings } from './findings.ts';
import { expressionsIn } from './tree.ts';

const folder = mkdtempSync(join(tmpdir(), 'ptk-hcl-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const versions = `terraform {
  required_version = ">= 1.7.0"
  required_providers {
    google = {
      source  = "hashicorp/google"
      version = "~> 7.0"
    }
  }
}
`;

let trees = 0;
/** The lint findings for these files. */
async function findings(files: Readonly<Record<string, string>>): Promise<readonly string[]> {
  const root = join(folder, String(trees++));
  for (const [path, text] of Object.entries({ 'versions.tf': versions, ...files })) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  }
  return lintFindings(root);
}

const topic = (body: string) => `resource "google_pubsub_topic" "main" {\n${body}\n}\n`;

describe('HCL that follows the lint rules', () => {
  test.each([
    [
      'literals, expressions and meta arguments',
      topic(
        `  for_each = toset(["a"])\n  name = "ptk-\${each.key}"\n  labels = { a = 1 }\n  depends_on = []`,
      ),
    ],
    ['terraform_data', 'resource "terraform_data" "main" {\n  input = 1\n}\n'],
  ])('has no finding: %s', async (_, text) => {
    expect(await findings({ 'main.tf': text })).toEqual([]);
  });
});

describe('HCL that breaks a lint rule', () => {
  test.each([
    [
      'a grant that a subscription loses',
      'resource "google_pubsub_subscription_iam_member" "main" {\n  subscription = "s"\n  role = "roles/pubsub.viewer"\n  member = "user:a@b.c"\n}\n',
      'needs replace_triggered_by',
    ],
    [
      'an unused variable',
      'variable "a" {\n  type = string\n  description = "A."\n}\n',
      'nothing uses var.a',
    ],
    ['an unused local', 'locals {\n  a = 1\n}\n', 'nothing uses local.a'],
    [
      'a variable without a type',
      `variable "a" {\n  description = "A."\n}\n${topic('  name = var.a')}`,
      'var.a has no type',
    ],
    [
      'a variable without a description',
      `variable "a" {\n  type = string\n}\n${topic('  name = var.a')}`,
      'var.a has no description',
    ],
    [
      'an output without a description',
      'output "a" {\n  value = 1\n}\n',
      'output a has no description',
    ],
    [
      'a name in another case',
      'output "aName" {\n  description = "A."\n  value = 1\n}\n',
      'aName is not in snake case',
    ],
    ['another provider', 'resource "random_id" "main" {\n}\n', 'random_id is of another provider'],
    [
      'an authoritative IAM binding',
      'resource "google_pubsub_topic_iam_binding" "main" {\n}\n',
      'replaces what others granted',
    ],
    [
      'a grant to everybody',
      'resource "google_project_iam_member" "main" {\n  project = "p"\n  role = "roles/run.invoker"\n  member = "allAuthenticatedUsers"\n}\n',
      'allAuthenticatedUsers',
    ],
    [
      'an owner',
      'resource "google_project_iam_member" "main" {\n  project = "p"\n  role = "roles/owner"\n  member = "user:a@b.c"\n}\n',
      'roles/owner',
    ],
    [
      'a block of a later version',
      'ephemeral "google_service_account_key" "main" {\n}\n',
      'ephemeral is of a later version',
    ],
    [
      'a validation across variables',
      `variable "a" {\n  type = number\n  description = "A."\n  validation {\n    condition = var.a > var.b\n    error_message = "a is small."\n  }\n}\nvariable "b" {\n  type = number\n  description = "B."\n}\n`,
      'a validation of var.a reads another variable, which is of a later version',
    ],
    [
      'an ephemeral variable',
      `variable "a" {\n  type = string\n  description = "A."\n  ephemeral = true\n}\n${topic('  name = var.a')}`,
      'var.a is ephemeral',
    ],
    [
      'a function of a provider',
      topic('  name = provider::google::name_from_id("a/b")'),
      'provider::google::name_from_id("a/b") is of a later version',
    ],
    [
      'an environment variable that no deployable reads',
      'output "a" {\n  description = "A."\n  value = { SINKS = "a", SINK = "b" }\n}\n',
      'no deployable reads SINKS',
    ],
  ])('has a finding: %s', async (_, text, finding) => {
    expect(await findings({ 'main.tf': text })).toContainEqual(expect.stringContaining(finding));
  });

  test('a root module needs version constraints, with an upper bound for the provider', async () => {
    const without = await findings({ 'versions.tf': topic('  name = "abc"') });
    expect(without).toEqual([
      '.: no required_version',
      '.: hashicorp/google is not among required_providers',
    ]);
    expect(await findings({ 'versions.tf': versions.replace('~> 7.0', '>= 7.0') })).toEqual([
      '.: the version of google has no end',
    ]);
    expect(
      await findings({ 'versions.tf': versions.replace('hashicorp/google', 'me/google') }),
    ).toContain('.: the provider google is not hashicorp/google');
  });

  test('every validation, check and precondition needs a test that expects its failure', async () => {
    const limit = (name: string) =>
      `  validation {\n    condition = var.a > 1\n    error_message = "${name} is too small."\n  }\n`;
    const variable = (limits: string) =>
      `variable "a" {\n  type = number\n  description = "A."\n${limits}}\n`;
    const check =
      'check "c" {\n  assert {\n    condition = var.a > 2\n    error_message = "Small."\n  }\n}\n';
    const ruled =
      'resource "terraform_data" "r" {\n  lifecycle {\n    precondition {\n      condition = var.a > 3\n      error_message = "Small."\n    }\n  }\n}\n';
    const run = (name: string, ...failing: readonly string[]) =>
      `run "${name}" {\n  expect_failures = [${failing.join(', ')}]\n}\n`;
    const found = (limits: string, runs: string) =>
      findings({ 'main.tf': variable(limits) + check + ruled, 'tests/a.tftest.hcl': runs });
    const rest = run('rest', 'check.c', 'terraform_data.r');
    expect(await found(limit('a'), rest + run('low', 'var.a'))).toEqual([]);
    expect(await found(limit('a'), rest)).toEqual([
      'main.tf: var.a has 1 conditions; the tests expect 0 failures of it',
    ]);
    expect(await found(limit('a') + limit('a'), rest + run('low', 'var.a'))).toEqual([
      'main.tf: var.a has 2 conditions; the tests expect 1 failures of it',
    ]);
    expect(await found(limit('a'), run('low', 'var.a'))).toEqual([
      'main.tf: check.c has 1 conditions; the tests expect 0 failures of it',
      'main.tf: terraform_data.r has 1 conditions; the tests expect 0 failures of it',
    ]);
    expect(await found(limit('It'), rest + run('low', 'var.a'))).toEqual([
      'main.tf: a message of var.a does not name it: It is too small.',
    ]);
  });

  test('tests and example values may set only declared variables', async () => {
    const variable = `variable "a" {\n  type = string\n  description = "A."\n}\n${topic('  name = var.a')}`;
    const found = (files: Readonly<Record<string, string>>) =>
      findings({ 'main.tf': variable, ...files });
    expect(
      await found({
        'tests/a.tftest.hcl':
          'variables {\n  a = "b"\n}\nrun "c" {\n  variables {\n    a = "d"\n  }\n}\n',
        'terraform.tfvars.example': 'a = "b"\n',
      }),
    ).toEqual([]);
    expect(
      await found({ 'tests/a.tftest.hcl': 'run "c" {\n  variables {\n    b = "d"\n  }\n}\n' }),
    ).toEqual(['tests/a.tftest.hcl: there is no variable b']);
    expect(await found({ 'terraform.tfvars.example': 'b = "b"\n' })).toEqual([
      'terraform.tfvars.example: there is no variable b',
    ]);
  });
});

test.each([
  ['a', []],
  [`\${a}`, ['a']],
  [`x \${a.b} y \${c}`, ['a.b', 'c']],
  [`\${merge({ a = 1 }, { b = 2 })}`, ['merge({ a = 1 }, { b = 2 })']],
  [`$\${a}`, []],
])('the expressions in %s are %j', (text, expressions) => {
  expect(expressionsIn(text)).toEqual(expressions);
});
