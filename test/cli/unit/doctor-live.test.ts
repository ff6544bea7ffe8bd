import { describe, expect, test } from 'vitest';
import { decideFields } from '../../../src/cli/doctor/decide-indexes.ts';
import {
  decideForwarding,
  decidePush,
  decideRelease,
} from '../../../src/cli/doctor/decide-live.ts';
import type { DeploymentLocation } from '../../../src/cli/doctor/facts.ts';
import { parseTerraformOutput } from '../../../src/cli/doctor/terraform-output.ts';
import { factsOf } from '../../../src/shared/backends/transports/subscription.ts';

const place: DeploymentLocation = {
  projectId: 'shop',
  database: 'ptk',
  prefix: '',
  emulators: {},
  folder: '/package',
};

test('missing exemptions are one finding with one fix', () => {
  const wanted = ['a', 'b'].map((collection) => ({
    collection,
    field: '*',
    hasTtl: false,
    orders: [],
  }));
  expect(decideFields({ wanted, found: { value: [] } }).findings).toMatchObject([
    {
      level: 'warning',
      what: 'index exemption of a; index exemption of b',
      command: 'npx pubsub-toolkit migrate --firestore',
    },
  ]);
});

describe('dead-letter grants', () => {
  const found = { topic: 'orders', deadLetterTopic: 'letters', facts: factsOf({}) };
  const none = { topic: { value: [] }, subscription: { value: [] } };
  const members = ['serviceAccount:service-1@gcp-sa-pubsub.iam.gserviceaccount.com'];

  test('are accepted at project level', () => {
    const project = { value: [{ role: 'roles/pubsub.editor', members }] };
    expect(decideForwarding(place, 'billing', found, { ...none, project })).toMatchObject({
      findings: [],
      checked: [{}],
    });
  });

  test('are not reported as missing if the project’s IAM policy cannot be read', () => {
    const outcome = decideForwarding(place, 'billing', found, {
      ...none,
      project: { unchecked: 'denied' },
    });
    expect(outcome).toMatchObject({ findings: [], checked: [], notChecked: [{}, {}] });
  });
});

test('the query of a push endpoint is never printed', () => {
  const endpoint = 'https://shop.example.com/push?token=secret';
  for (const account of ['', 'push@example.com']) {
    const push = { endpoint, audience: endpoint, account, dropsAttributes: false };
    for (const audience of ['', 'other'])
      expect(JSON.stringify(decidePush(place, 's', push, { account: '', audience }))).not.toContain(
        'secret',
      );
  }
});

test.each([
  [503, 2, false],
  [503, 3, true],
  [429, 9, false],
  [409, 9, false],
  [404, 1, true],
])(
  'status %i from the release service at attempt %i counts as a failure: %s',
  (status, dispatchCount, hasFailed) => {
    const task = {
      dispatchCount,
      lastAttempt: { responseStatus: { code: 2, message: `HTTP status code ${status}` } },
    };
    const probe = { release: {}, queue: 'q', topic: 'probe', isOwnTopic: false, hasClaimed: false };
    expect(decideRelease(place, task, probe) !== undefined).toBe(hasFailed);
  },
);

describe('the output of Terraform', () => {
  const variables = { GOOGLE_CLOUD_PROJECT: 'shop' };
  const ofFunctions = { value: { dedup: variables } };

  test.each([
    [variables],
    [{ environment: { value: variables } }],
    [{ environment: ofFunctions, connect_environment: { value: variables } }],
  ])('%j has the variables', (output) =>
    expect(
      parseTerraformOutput(Buffer.from(`\uFEFF${JSON.stringify(output)}`, 'utf16le')),
    ).toMatchObject({ variables, subscriptions: [] }),
  );

  test('gives numbers and booleans as text, and leaves out a null', () => {
    const value = { ...variables, PORT: 8080, DEBUG: true, DATABASE_SCHEMA: null };
    const read = (environment: object) =>
      parseTerraformOutput(Buffer.from(JSON.stringify({ environment: { value: environment } })));
    const expected = { ...variables, PORT: '8080', DEBUG: 'true' };
    expect(read(value).variables).toEqual(expected);
    expect(read({ dedup: value }).functions?.[0]?.variables).toEqual(expected);
  });

  test.each([
    [
      'password = "secret"',
      /^--terraform is not JSON; pass the output of `terraform output -json`$/,
    ],
    ['null', /has no output/],
    [
      JSON.stringify({ shop: { value: variables } }),
      /has no output named environment .* pass `terraform output -json NAME`$/,
    ],
    [
      JSON.stringify({
        terraform_version: '1.9.0',
        outputs: { environment: { value: variables } },
      }),
      /^--terraform is Terraform's state or plan; pass the output of `terraform output -json`$/,
    ],
    [Buffer.from('{}', 'utf16le').toString(), /^--terraform cannot be read: .* save it as UTF-8$/],
  ])('%s is refused', (json, message) =>
    expect(() => parseTerraformOutput(Buffer.from(json))).toThrow(message),
  );
});
