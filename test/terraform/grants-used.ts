import { rolePermissions } from '../../src/emulator/iam/roles.ts';
import { type AppliedGrant, grantsIn, isEmulated } from './hooks/accounts.ts';
import type { Stage } from './hooks/stage.ts';

const isOfAgent = ({ account }: AppliedGrant) =>
  account.endsWith('@gcp-sa-pubsub.iam.gserviceaccount.com');
const isOfBuild = ({ account, role }: AppliedGrant) =>
  /-(builder|release)@|@appspot\./.test(account) &&
  /^roles\/(storage\.(admin|objectViewer)|artifactregistry\.writer|logging\.logWriter)$/.test(role);

/** Recognizes the IAM grants that no call to the emulator can use. Each key is the reason. */
const notExercised: Readonly<Record<string, (grant: AppliedGrant) => boolean>> = {
  'nothing is built or logged here; rules/identities.ts checks the grants of builds': isOfBuild,
  "the emulator forwards dead letters without Pub/Sub's agent; rules/dead-letters.ts checks its grants":
    (grant) => isOfAgent(grant) && /^roles\/pubsub\.(publisher|subscriber)$/.test(grant.role),
  "the emulator signs the tokens of pushes without Pub/Sub's agent": (grant) =>
    isOfAgent(grant) && grant.role === 'roles/iam.serviceAccountTokenCreator',
  'the platform reads secrets, and not the process; rules/grants.ts checks these': ({ role }) =>
    role === 'roles/secretmanager.secretAccessor',
};

type Used = Pick<Stage, 'cloud' | 'cloudSql' | 'emulator' | 'fronts'>;

function isUsed(grant: AppliedGrant, { cloudSql, emulator, fronts }: Used): boolean {
  const { account, role, on } = grant;
  if (role === 'roles/cloudsql.client') return cloudSql?.used.has(`${account} ${role}`) ?? false;
  if (role === 'roles/run.invoker')
    return fronts.get(on.replace(/^.*\//, ''))?.callers.has(account) ?? false;
  return (
    isEmulated(grant) &&
    emulator
      .permissionsUsed()
      .some(
        (use) =>
          use.account === account &&
          `${use.resource}/`.startsWith(`${on}/`) &&
          rolePermissions.get(role)?.has(use.permission),
      )
  );
}

/** The applied grants that no call has needed so far. */
export const unusedGrants = (stage: Used): readonly string[] =>
  grantsIn(stage.cloud.all())
    .filter(
      (grant) =>
        !Object.values(notExercised).some((isExcused) => isExcused(grant)) && !isUsed(grant, stage),
    )
    .map(({ account, role, on }) => `${account} has not used ${role} on ${on}`);

/**
 * Whether this is a function's grant on its own subscription. The subscription needs the function's
 * URL and so is created later, which makes the function's first read of it fail. `unusedGrants`
 * shows whether the function tries again.
 */
const isGrantedAfterStart = (cloud: Stage['cloud'], account: string, resource: string) =>
  /-(dedup|fifo|route-.+)@/.test(account) &&
  grantsIn(cloud.all('google_pubsub_subscription_iam_member')).some(
    (grant) => grant.account === account && grant.on === resource,
  );

/** The permissions that were denied to any call, even if the program continued without them. */
export const missingGrants = ({
  cloud,
  emulator,
}: Pick<Stage, 'cloud' | 'emulator'>): readonly string[] =>
  emulator
    .permissionsDenied()
    .filter(
      ({ account, permission, resource }) =>
        permission !== 'pubsub.subscriptions.get' || !isGrantedAfterStart(cloud, account, resource),
    )
    .map(({ account, permission, resource }) => `${account} lacks ${permission} on ${resource}`);
