import { describe, expect, test } from 'vitest';
import { decideJobs, wantedJobsOf } from '../../../src/cli/doctor/decide-jobs.ts';
import {
  decidePushProbe,
  type ProbeResult,
  type PushRoute,
  routeOf,
} from '../../../src/cli/doctor/decide-routes.ts';
import { scopeOf } from '../../../src/cli/doctor/decide-scope.ts';
import type { CheckResult, DeploymentLocation } from '../../../src/cli/doctor/facts.ts';
import { parseTerraformOutput } from '../../../src/cli/doctor/terraform-output.ts';
import type { Job } from '../../../src/shared/backends/google/admin.ts';
import type { RegisteredSubscription } from '../../../src/shared/registry/registry.ts';

const place: DeploymentLocation = {
  projectId: 'p',
  database: 'd',
  prefix: '',
  emulators: {},
  folder: '/',
};
const origin = 'https://shop-123.europe-west1.run.app';
const token = { account: 'shop-invoker@p.iam.gserviceaccount.com', audience: origin };
const route: PushRoute = {
  kind: 'receive',
  subscription: 'shipping',
  url: `${origin}/pubsub?key=secret`,
  token,
  isUnwrapped: false,
  isScheduled: true,
};

const linesOf = ({ findings = [], notChecked = [], checked = [] }: CheckResult) =>
  [
    ...findings.map(({ why, command }) => `failed: ${why} ${command}`),
    ...notChecked.map(({ why, command }) => `not checked: ${why} ${command}`),
    ...checked.map(({ found }) => `ok: ${found}`),
  ].join('\n');

describe('the service behind a push URL', () => {
  const push = { endpoint: origin, ...token, dropsAttributes: false };
  const registration = (program: string, delivery = 'push') =>
    ({ name: 'a-fifo', delivery, service: { program } }) as RegisteredSubscription;
  const of = (registered: RegisteredSubscription[], more = {}) =>
    routeOf({ name: 'a-fifo', push: { ...push, ...more }, registered, hasRelease: true });

  test('is identified by the registry or by the root module’s account names', () => {
    const ofModule = { account: 'a-fifo-invoker@p.iam.gserviceaccount.com' };
    expect([
      of([registration('connect')], ofModule),
      of([registration('dedup')]),
      of([], ofModule),
    ]).toMatchObject([{ kind: 'receive' }, { kind: 'dedup' }, { kind: 'fifo' }]);
  });

  test('is not probed if unidentified or behind Eventarc', () => {
    expect(of([])).toMatch(/no receiver/);
    expect(of([registration('connect', 'pull')])).toMatch(/no receiver/);
    expect(
      of([registration('connect')], { endpoint: `${origin}?__GCP_CloudEventsMode=x` }),
    ).toMatch(/Eventarc/);
  });
});

const failedWith = (message: string) => ({ lastAttempt: { responseStatus: { code: 9, message } } });
const answered = (status: number) =>
  failedWith(`FAILED_PRECONDITION(9): HTTP status code ${status}`);

test.each<[Partial<PushRoute>, ProbeResult, RegExp]>([
  [{}, 'waiting', /^not checked: .*--timeout 5m/],
  [{}, answered(418), /^ok: /],
  [{}, 'completed', /^failed: .*acked without being handled/],
  [{ kind: 'dedup' }, 'completed', /^failed: .*is not the dedup function/],
  [{ kind: 'dedup' }, answered(405), /^failed: .*no such route/],
  [{}, answered(405), /^failed: .*no such route/],
  [
    {},
    answered(401),
    /audience.* gcloud run services add-iam-policy-binding shop --region=europe-west1 /,
  ],
  [{}, answered(403), /^failed: .*add-iam-policy-binding shop /],
  [{}, answered(503), /^failed: .*returns 503.*service_name="shop"/],
  [{}, failedWith('connection refused'), /^failed: .*cannot be reached \(connection refused\)/],
])('the probe of %j with the result %j gives %s, and no secret', (given, result, line) => {
  const lines = linesOf(decidePushProbe(place, { ...route, ...given }, result));
  expect(lines).toMatch(line);
  expect(lines).not.toContain('secret');
});

describe('the schedule', () => {
  const oidcToken = { serviceAccountEmail: token.account, audience: origin };
  const httpTarget = { uri: `${origin}/work`, httpMethod: 'POST', oidcToken };
  const job: Job = {
    name: 'projects/p/locations/europe-west1/jobs/shop-work',
    state: 'ENABLED',
    httpTarget,
    lastAttemptTime: '2026-01-01T00:00:00Z',
  };
  const calling = (more: object) => ({ httpTarget: { ...httpTarget, ...more } });
  const check = (jobs: readonly Job[], routes = [route, { ...route, subscription: 'other' }]) =>
    linesOf(decideJobs(place, wantedJobsOf(routes), { value: jobs }));

  test.each<[Partial<Job>, RegExp]>([
    [{}, /^ok: [^\n]*$/],
    [calling({ uri: `${origin}/tick` }), /^ok: /],
    [calling({ uri: 'https://shop-abcdefghij-ew.a.run.app/work' }), /^ok: /],
    [{ state: 'PAUSED' }, /^failed: .*jobs resume shop-work --location=europe-west1 --project=p$/],
    [{ state: 'UPDATE_FAILED' }, /^failed: its state/],
    [
      calling({ uri: 'https://old.example.com/work' }),
      /^failed: .*update http shop-work .*--uri=https:\/\/shop-123\S+\/work /,
    ],
    [calling({ httpMethod: 'GET' }), /^failed: it uses GET/],
    [
      calling({ oidcToken: undefined }),
      /^failed: it sends no OIDC token.*--oidc-service-account-email=shop-invoker@/,
    ],
    [{ status: { code: -1 } }, /^not checked: .*jobs run shop-work/],
    [{ status: { code: 7 } }, /^failed: .*PERMISSION_DENIED.*run\.invoker/],
    [
      { status: { code: 16 }, ...calling({ oidcToken: { ...oidcToken, audience: 'x' } }) },
      /^failed: .*another account or audience/,
    ],
    [{ status: { code: 5 } }, /^failed: .*no route/],
    [{ status: { code: 14 } }, /^failed: .*UNAVAILABLE.*logging read/],
    [
      { name: 'report', ...calling({ uri: `${origin}/report` }) },
      /^not checked: no Cloud Scheduler job.*create http shop-work/,
    ],
  ])('with %j gives %s', (change, line) => expect(check([{ ...job, ...change }])).toMatch(line));

  test('of the fifo function needs both of its jobs', () => {
    const sweep = { ...job, name: 'sweep', ...calling({ uri: `${origin}/sweep` }) };
    expect(check([sweep], [{ ...route, kind: 'fifo' }])).toMatch(
      /^failed: .*create http shop-relay.*\nok: .*sweep/,
    );
  });

  test("of a route needs no relay if the route's own sweep says so", () => {
    const routes: PushRoute[] = [{ ...route, kind: 'route' }];
    const sweep = { ...job, name: 'sweep', ...calling({ uri: `${origin}/sweep` }) };
    const noted = { ...sweep, description: 'posts to /sweep of the route function (no relay)' };
    const ofOther = { ...noted, ...calling({ uri: 'https://other.example.com/sweep' }) };
    expect(check([noted], routes)).toMatch(/^ok: [^\n]*sweep[^\n]*$/);
    expect(check([sweep, ofOther], routes)).toMatch(/^failed: .*create http shop-relay/);
  });

  test('is missing if the API is disabled', () => {
    const found = { unchecked: 'Cloud Scheduler API has not been used in project 1' };
    expect(linesOf(decideJobs(place, wantedJobsOf([{ ...route, kind: 'delay' }]), found))).toMatch(
      /^failed: .*services enable cloudscheduler.* && .*create http/,
    );
  });
});

test('a function with a retry queue is not checked for a release service', () => {
  const fifo = { SINK: 'topic:out', DEAD_LETTER_TOPIC: 'a-fifo-dead-letter', TASK_QUEUES: 'q' };
  for (const deployed of [undefined, ['fifo', 'delay'] as const])
    expect(scopeOf(fifo, deployed)).toMatchObject({
      isFunctions: true,
      without: { release: expect.stringContaining('not applicable') },
    });
});

test("the functions' subscriptions are read beside connect_environment", () => {
  const delay = 'projects/p/subscriptions/a-delay';
  const output = {
    connect_environment: { value: { GOOGLE_CLOUD_PROJECT: 'p' } },
    subscriptions: { value: { delay } },
  };
  expect(parseTerraformOutput(Buffer.from(JSON.stringify(output)))).toMatchObject({
    subscriptions: [],
    functionSubscriptions: [delay],
  });
});
