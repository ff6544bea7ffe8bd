import type { Job } from '../../shared/backends/google/admin.ts';
import { gcloudIn, type JobTarget, withoutSecrets } from '../../shared/core/gcloud.ts';
import { isDisabledApi } from '../../shared/core/grants.ts';
import { grpcNames, shortName } from '../../shared/core/names.ts';
import { cloudRunOf, type PushRoute, showLogOf } from './decide-routes.ts';
import type { CheckResult, DeploymentLocation, Told } from './facts.ts';
import { failed, merged, passed, skipped } from './results.ts';

/** A Cloud Scheduler job that a push service needs. */
export type WantedJob = JobTarget & {
  /** The last segment of the job's URL path. Terraform also ends the job's name with this word. */
  readonly command: string;
  /** The accounts of the service's push subscriptions. */
  readonly accounts: readonly string[];
};

/** The URL paths that Cloud Scheduler must call on each kind of service, as Terraform sets up. */
const commands = {
  receive: ['work'],
  fifo: ['sweep', 'relay'],
  route: ['sweep', 'relay'],
  delay: ['relay'],
  dedup: ['sweep'],
};

const originOf = (url = '') => URL.parse(url)?.origin;

/**
 * Whether two URLs lead to the same service. A Cloud Run service has two host names, and only one
 * contains the region.
 */
function isSameService(url: string, other = ''): boolean {
  const [[service, region], [otherService, otherRegion]] = [cloudRunOf(url), cloudRunOf(other)];
  return (
    originOf(url) === originOf(other) ||
    (service !== undefined && service === otherService && !region !== !otherRegion)
  );
}

export function wantedJobsOf(routes: readonly PushRoute[]): WantedJob[] {
  const all = routes.flatMap(({ kind, url, token, isScheduled }) =>
    (isScheduled ? commands[kind] : []).map((command) => ({
      command,
      url: `${originOf(url)}/${command}`,
      token,
    })),
  );
  return [...Map.groupBy(all, ({ url }) => url).values()].flatMap((same) =>
    same.slice(0, 1).map((one) => ({ ...one, accounts: same.map(({ token }) => token.account) })),
  );
}

/**
 * Finds the jobs that call a service's host with the wanted command. Matches the URL path or
 * Terraform's job name, because `work` may be mounted at any path.
 */
function jobsFor({ url, command, accounts }: WantedJob, jobs: readonly Job[]): Job[] {
  const named = jobs.filter(
    ({ name, httpTarget }) =>
      name.endsWith(`-${command}`) ||
      URL.parse(httpTarget?.uri ?? '')?.pathname.endsWith(`/${command}`),
  );
  const atHost = named.filter(({ httpTarget }) => isSameService(url, httpTarget?.uri));
  if (atHost.length > 0) return atHost;
  // No job calls this host, so look for a job with a wrong host. Terraform names a job
  // PREFIX-COMMAND, and the account that pushes to the service PREFIX-invoker.
  return named.filter(({ name }) =>
    accounts.some((account) => shortName(name) === account.replace(/-invoker@.*/, `-${command}`)),
  );
}

/**
 * Whether a route is meant to have no `/relay` job. With `features.route_relay = false`, Terraform
 * says so in the description of the route's `/sweep` job.
 */
export const declaresNoRelay = (description = ''): boolean => description.endsWith('(no relay)');

const isLeftOut = (wanted: WantedJob, jobs: readonly Job[]): boolean =>
  wanted.command === 'relay' &&
  jobsFor({ ...wanted, command: 'sweep' }, jobs).some((job) => declaresNoRelay(job.description));

function decideJob(place: DeploymentLocation, wanted: WantedJob, job: Job): CheckResult {
  const gcloud = gcloudIn(place.projectId);
  const {
    name,
    state = 'ENABLED',
    httpTarget: { uri = '', httpMethod = 'POST', oidcToken } = {},
  } = job;
  const what = `job ${shortName(name)}`;
  const fault = (why: string, command: string) => failed(what, why, command);
  const isAtPath = wanted.command === 'work' || URL.parse(uri)?.pathname === `/${wanted.command}`;
  const url = isSameService(wanted.url, uri) && isAtPath ? uri : wanted.url;
  const update = gcloud.updateJob(name, { url, token: wanted.token });
  const shown = withoutSecrets(uri);
  if (url !== uri) return fault(`it calls ${shown || 'no URL'} instead of ${url}`, update);
  if (httpMethod !== 'POST')
    return fault(`it uses ${httpMethod}, and only POST is answered`, update);
  if (!oidcToken?.serviceAccountEmail) return fault('it sends no OIDC token', update);
  if (state === 'PAUSED') return fault('it is paused', gcloud.resumeJob(name));
  if (state !== 'ENABLED') return fault(`its state is ${state}`, update);
  const code = job.status?.code ?? 0;
  if (!job.lastAttemptTime || code < 0)
    return skipped(what, 'it has not finished an attempt yet', gcloud.runJob(name));
  if (code === 0) return passed(what, `it called ${shown} successfully at ${job.lastAttemptTime}`);
  const status = grpcNames[code] ?? code;
  const failure = `its last attempt failed with ${status}`;
  const { serviceAccountEmail: account, audience = uri } = oidcToken;
  if (status === 'NOT_FOUND')
    return fault(
      `${failure}: the service has no route at ${shown}, or its ingress setting blocks the request`,
      gcloud.updateJob(name, { url: 'URL', token: { account, audience } }),
    );
  if (status !== 'PERMISSION_DENIED' && status !== 'UNAUTHENTICATED')
    return fault(`${failure}; the service's log says why`, showLogOf(place, uri));
  if (account !== wanted.token.account || audience !== wanted.token.audience)
    return fault(
      `${failure}: its token has another account or audience than that of pushes`,
      update,
    );
  return fault(
    `${failure}: ${account} needs roles/run.invoker, or the service rejects the token and logs why`,
    gcloud.grantInvoker(account, ...cloudRunOf(uri)),
  );
}

export function decideJobs(
  place: DeploymentLocation,
  wanted: readonly WantedJob[],
  found: Told<readonly Job[]>,
): CheckResult {
  const gcloud = gcloudIn(place.projectId);
  const isDisabled = 'unchecked' in found && isDisabledApi(found.unchecked);
  if ('unchecked' in found && !isDisabled) {
    const why = `Cloud Scheduler's jobs cannot be listed, which requires roles/cloudscheduler.viewer for your own account (${found.unchecked})`;
    return skipped('schedules', why, gcloud.grant('cloudscheduler.viewer', 'user:EMAIL'));
  }
  const existing = 'value' in found ? found.value : [];
  const outcomes = wanted.map((one): CheckResult => {
    const jobs = jobsFor(one, existing);
    const outcomes = jobs.map((job) => decideJob(place, one, job));
    // If several scheduled jobs call this URL, one correct job is enough.
    if (jobs.length > 0) return outcomes.find(({ checked }) => checked) ?? merged(outcomes);
    if (isLeftOut(one, existing)) return {};
    const [service = 'SERVICE', region = 'LOCATION'] = cloudRunOf(one.url);
    const name = `projects/${place.projectId}/locations/${region}/jobs/${service}-${one.command}`;
    const enable = isDisabled ? `${gcloud.enableService('cloudscheduler.googleapis.com')} && ` : '';
    const missing = {
      what: `schedule of ${one.url}`,
      command: enable + gcloud.createJob(name, one),
    };
    const why =
      'no Cloud Scheduler job calls it, so work that a crash or a lost task leaves is not finished';
    if (one.command !== 'work') return { findings: [{ ...missing, level: 'error', why }] };
    // Report a missing `work` job only as "not checked": a service does not need that job in the
    // following cases, which doctor cannot detect.
    const unless =
      "unless the service has cpu: 'always', or something else calls ptk.work or ptk.tick";
    return { notChecked: [{ ...missing, why: `${why}, ${unless}` }] };
  });
  return merged(outcomes);
}
