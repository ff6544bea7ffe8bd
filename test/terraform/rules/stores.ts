import { declaresNoRelay } from '../../../src/cli/doctor/decide-jobs.ts';
import { type Deployed, deployedIn, ordersStreams } from './deployables.ts';
import { type Applied, blockOf, type Rule, secondsOf, textOf } from './world.ts';

/** App Engine's names for two regions differ from the standard region names. */
const aliases: Readonly<Record<string, string>> = {
  'europe-west': 'europe-west1',
  'us-central': 'us-central1',
};

export const storeRules: readonly Rule[] = [
  {
    name: 'a deployment on Postgres has its APIs and a route to the instance, and nothing of Firestore',
    findings(world) {
      const onPostgres = deployedIn(world).filter(
        ({ environment }) => environment.CLOUD_SQL_INSTANCE,
      );
      if (onPostgres.length === 0) return [];
      const apis = world.there('google_project_service').map(({ values }) => values.service);
      const ofFirestore = ({ type, values }: Applied) =>
        /firestore|datastore/.test(`${type} ${textOf(values.role)} ${textOf(values.service)}`);
      const lacksRoute = ({ environment, values }: Deployed) =>
        environment.CLOUD_SQL_IP_TYPE === 'private' &&
        !blockOf(values, 'vpc_access_connector') &&
        !blockOf(values, 'service_config')?.vpc_connector;
      return [
        ...['secretmanager.googleapis.com', 'sqladmin.googleapis.com']
          .filter((api) => !apis.includes(api))
          .map((api) => `nobody enables ${api}`),
        ...onPostgres
          .filter(lacksRoute)
          .map(({ address }) => `${address}: it has no VPC connector`),
        ...world
          .all()
          .filter(ofFirestore)
          .map(({ address }) => `${address}: it is for Firestore`),
      ];
    },
  },
  {
    name: 'queues are in the region of App Engine',
    findings: (world) =>
      world.there('google_app_engine_application').flatMap(({ values }) => {
        const location = textOf(values.location_id);
        const region = aliases[location] ?? location;
        return world
          .all('google_cloud_tasks_queue')
          .filter((queue) => queue.values.location !== region)
          .map(
            (queue) =>
              `${queue.address}: it is in ${textOf(queue.values.location)}; App Engine is in ${region}`,
          );
      }),
  },
  {
    name: 'a task is tried until it is done',
    findings: (world) =>
      world.all('google_cloud_tasks_queue').flatMap(({ address, values }) => {
        const retries = blockOf(values, 'retry_config');
        const limited = [
          ...(Number(retries?.max_attempts ?? 100) === -1
            ? []
            : [`max_attempts is ${String(retries?.max_attempts ?? 100)}; it must be -1`]),
          ...((secondsOf(retries?.max_retry_duration) ?? 0) === 0
            ? []
            : [`max_retry_duration is ${textOf(retries?.max_retry_duration)}; it must be "0s"`]),
        ];
        return limited.map((reason) => `${address}: ${reason}, or a message is lost with its task`);
      }),
  },
  {
    name: 'new code is a new object',
    findings: (world) =>
      world
        .all('google_storage_bucket_object')
        .filter(({ values }) => !/[0-9a-f]{32,64}/.test(textOf(values.name)))
        .map(
          ({ address }) =>
            `${address}: its name must hold a hash of the content, or a new archive is not deployed`,
        ),
  },
  {
    name: 'routes and the fifo function are swept, and their outbox is relayed, every minute',
    findings: (world) =>
      deployedIn(world)
        .filter(ordersStreams)
        .flatMap(({ address, kind, uri }) => {
          const jobOf = (path: string) =>
            world
              .all('google_cloud_scheduler_job')
              .find(({ values }) => blockOf(values, 'http_target')?.uri === uri + path);
          const hasNoRelay =
            kind === 'route' && declaresNoRelay(textOf(jobOf('/sweep')?.values.description));
          return (hasNoRelay ? ['/sweep'] : ['/sweep', '/relay']).flatMap((path) => {
            const job = jobOf(path);
            if (!job) return [`${address}: no Cloud Scheduler job posts to ${path}`];
            const { schedule } = job.values;
            return schedule === '* * * * *'
              ? []
              : [`${job.address}: schedule is ${textOf(schedule)}; it must be * * * * *`];
          });
        }),
  },
];
