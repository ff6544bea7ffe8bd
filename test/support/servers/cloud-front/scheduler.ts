import type { Grant } from '../../../../src/emulator/iam/grants.ts';
import type { Job } from '../../../../src/shared/backends/google/admin.ts';

const regions = ['us-central1', 'europe-west1'];

/** Answers Cloud Scheduler's two list requests, with one item per page. */
export function schedulerAnswerOf(
  url: string,
  grants: readonly Grant[] | undefined,
  jobs: readonly Job[],
): [status: number, body: unknown] {
  if (!grants?.some(({ role }) => role === 'roles/cloudscheduler.viewer'))
    return [403, { error: { status: 'PERMISSION_DENIED', message: 'the caller may not list' } }];
  const { pathname, searchParams } = new URL(url, 'https://cloudscheduler.googleapis.com');
  const [member, items] = pathname.endsWith('/locations')
    ? ['locations', regions.map((locationId) => ({ locationId }))]
    : ['jobs', jobs.filter(({ name }) => `/v1/${name}`.startsWith(`${pathname}/`))];
  const next = Number(searchParams.get('pageToken')) + 1;
  return [
    200,
    {
      [member]: items.slice(next - 1, next),
      ...(next < items.length && { nextPageToken: `${next}` }),
    },
  ];
}
