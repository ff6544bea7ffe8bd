import { deployedIn, isRelease, pushedTo } from './deployables.ts';
import { grantOf } from './grants.ts';
import { blockOf, hasWaitedFor, type Rule, textOf } from './world.ts';

/** Roles that can be granted per resource, so a project-level grant is too broad. */
const perResourceRoles =
  /^roles\/(pubsub|storage|cloudtasks|run|secretmanager|iam|cloudfunctions)\./;
/** Roles that are granted on the project, with a condition that names a single resource. */
const conditionalRoles = /^roles\/(datastore|cloudsql)\./;
/** Buckets that a service creates on first use, so no role can be granted on them in advance. */
const laterBuckets = /^resource\.name\.startsWith\("projects\/_\/buckets\/gcf-v2-sources-"\)$/;

export const identityRules: readonly Rule[] = [
  {
    name: 'every push and every schedule calls a function as an account that may invoke it',
    findings: (world) =>
      deployedIn(world).flatMap((deployed) => {
        const jobs = world
          .all('google_cloud_scheduler_job')
          .filter(
            ({ values }) =>
              deployed.uri !== '' &&
              textOf(blockOf(values, 'http_target')?.uri).startsWith(deployed.uri),
          );
        const callers = [
          ...pushedTo(world, deployed).map(({ address, values }) => ({
            address,
            call: blockOf(values, 'push_config'),
          })),
          ...jobs.map(({ address, values }) => ({ address, call: blockOf(values, 'http_target') })),
        ];
        return callers.flatMap(({ address, call }) => {
          const oidc = blockOf(call, 'oidc_token');
          const email = textOf(oidc?.service_account_email);
          if (!oidc) return [`${address}: it calls ${deployed.name} without oidc_token`];
          if (
            oidc.audience !== undefined &&
            oidc.audience !== null &&
            oidc.audience !== deployed.uri
          )
            return [
              `${address}: the audience is ${String(oidc.audience)}; ${deployed.name} takes ${deployed.uri}`,
            ];
          return grantOf(world, { role: 'roles/run.invoker', on: deployed.name }, email)
            ? []
            : [`${address}: ${email} has no roles/run.invoker on ${deployed.name}`];
        });
      }),
  },
  {
    name: 'every deployable has an account of its own',
    findings: (world) => {
      const deployed = deployedIn(world);
      return deployed.flatMap((one) => {
        const { address, serviceAccount } = one;
        // During a switch, the old and the new service for delayed messages may share an account,
        // because they do the same work.
        const others = deployed.filter(
          (other) =>
            other !== one &&
            other.serviceAccount === serviceAccount &&
            !(isRelease(one) && isRelease(other)),
        );
        if (serviceAccount === '' || /^\d+-compute@|@appspot\./.test(serviceAccount))
          return [`${address}: it runs as the project's default account`];
        return others.length > 0
          ? [
              `${address}: it shares ${serviceAccount} with ${others.map((other) => other.address).join(', ')}`,
            ]
          : [];
      });
    },
  },
  {
    name: 'no grant is wider than it must be',
    findings: (world) =>
      world.all('google_project_iam_member').flatMap(({ address, values }) => {
        const role = textOf(values.role);
        if (/^roles\/(owner|editor|viewer)$/.test(role))
          return [`${address}: ${role} on the project`];
        if (
          role === 'roles/storage.objectViewer' &&
          laterBuckets.test(textOf(blockOf(values, 'condition')?.expression))
        )
          return [];
        if (perResourceRoles.test(role))
          return [`${address}: ${role} can be granted on the one resource`];
        return conditionalRoles.test(role) && !blockOf(values, 'condition')
          ? [`${address}: ${role} needs a condition that names the database`]
          : [];
      }),
  },
  {
    name: 'who builds a function may read what the service copied for the build',
    findings: (world) =>
      world.all('google_cloudfunctions2_function').flatMap(({ address, values }) => {
        const email = textOf(blockOf(values, 'build_config')?.service_account).replace(/^.*\//, '');
        return grantOf(
          world,
          { role: 'roles/storage.objectViewer', on: 'projects/_/buckets/gcf-v2-sources-' },
          email,
        )
          ? []
          : [
              `${address}: ${email} has no roles/storage.objectViewer on the buckets gcf-v2-sources-…`,
            ];
      }),
  },
  {
    name: 'both accounts that may build an App Engine version can, before it is built',
    findings: (world) =>
      world.all('google_app_engine_standard_app_version').flatMap((version) => {
        const project = textOf(version.values.project);
        const needs = [
          { role: 'roles/storage.admin', on: `staging.${project}.appspot.com` },
          { role: 'roles/artifactregistry.writer', on: `projects/${project}` },
          { role: 'roles/logging.logWriter', on: `projects/${project}` },
        ];
        return [
          textOf(version.values.service_account),
          `${project}@appspot.gserviceaccount.com`,
        ].flatMap((email) =>
          needs.flatMap((need) => {
            const grant = grantOf(world, need, email);
            if (!grant) return [`${version.address}: ${email} has no ${need.role} on ${need.on}`];
            return hasWaitedFor(version, grant)
              ? []
              : [`${version.address}: it does not wait for ${grant.address}`];
          }),
        );
      }),
  },
  {
    name: 'tasks call the release function at its URL, as an account that may invoke it',
    findings: (world) =>
      deployedIn(world).flatMap(
        ({ address, environment: { RELEASE_URL: url, RELEASE_ACCOUNT: email = '' } }) => {
          if (url === undefined) return [];
          const release = deployedIn(world).find(
            ({ kind, uri }) => kind === 'release' && uri === url,
          );
          if (!release) return [`${address}: no release function is at ${url}`];
          return grantOf(world, { role: 'roles/run.invoker', on: release.name }, email)
            ? []
            : [`${address}: ${email} has no roles/run.invoker on ${release.name}`];
        },
      ),
  },
];
