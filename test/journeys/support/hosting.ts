import { execFile } from 'node:child_process';
import { basename } from 'node:path';
import { promisify } from 'node:util';
import { machineVariables } from '../../package/fresh-project.ts';
import { type AppliedGrant, grantsIn } from '../../terraform/hooks/accounts.ts';
import { owner } from '../../terraform/hooks/addresses.ts';
import { gcloudAudience } from '../../terraform/hooks/front.ts';
import type { Stage } from '../../terraform/hooks/stage.ts';
import { objectsOf, text, type Values } from '../../terraform/provider/values.ts';
import { cloudBuild } from './gcloud/builds.ts';
import type { Commands } from './gcloud/command.ts';
import { grantCommands } from './gcloud/grants.ts';
import { secretManager } from './gcloud/secrets.ts';
import { cloudSqlInstances } from './gcloud/sql.ts';
import type { StandIn } from './stand-ins.ts';

/**
 * Fakes the services that a guide uses to host an application on Cloud Run: image builds, Cloud SQL
 * and Secret Manager.
 */
export function hostingOn(stage: Stage, projectId: string) {
  const granted: AppliedGrant[] = [];
  const sql = cloudSqlInstances(projectId);
  const secrets = secretManager(stage, projectId);
  const builds = cloudBuild(projectId, granted);

  const commands: Commands = {
    ...grantCommands(stage, granted),
    ...sql.commands,
    ...secrets.commands,
    ...builds.commands,
    'auth print-identity-token': {
      run: () => stage.emulator.identity.token({ audience: gcloudAudience, email: owner }),
    },
  };

  /** The value of a variable from a secret, if the service's account has the necessary roles. */
  async function secretVariable({ secret }: Values, template: Values): Promise<string> {
    const account = text(template.service_account);
    const grants = grantsIn(stage.cloud.all()).filter((grant) => grant.account === account);
    function need(role: string, on: string) {
      if (!grants.some((grant) => grant.role === role && grant.on === on))
        throw new Error(`${account} lacks ${role} on ${on}.`);
    }
    need('roles/secretmanager.secretAccessor', text(secret));
    const value = secrets.read(basename(text(secret)));
    const [, connectionName, instance] = /\/cloudsql\/(.+:([\w-]+))/.exec(value) ?? [];
    if (!connectionName) return value;
    need('roles/cloudsql.client', `projects/${projectId}/instances/${instance}`);
    if (!mountedInstances(template).includes(connectionName))
      throw new Error(`${connectionName} is not mounted at /cloudsql.`);
    return value.replace('/cloudsql', await sql.mount(connectionName));
  }

  /** The real Terraform, whose output has loopback URLs in place of those of Cloud Run. */
  const terraform: StandIn = async (args, env) => {
    const options = { cwd: env.PWD, env: { ...env, PATH: machineVariables().PATH } };
    return stage.local((await promisify(execFile)('terraform', args, options)).stdout);
  };

  return {
    commands,
    secretVariable,
    container(tag: string, service: string) {
      const image = builds.image(tag);
      const script = image.script.replace('$K_SERVICE', service);
      return { ...image, script, env: { ...image.env, K_SERVICE: service, HOST: '127.0.0.1' } };
    },
    /** Pass this object to a terminal that uses the proxy or calls the deployed service. */
    standIns: { terraform, 'cloud-sql-proxy': sql.proxy },
    /** The billable resources that `gcloud` has created and not deleted. */
    remaining: () => [sql, secrets, builds].flatMap(({ remaining }) => remaining()),
  };
}

function mountedInstances({ containers, volumes }: Values) {
  const mounts = objectsOf(objectsOf(containers)[0]?.volume_mounts);
  const mount = mounts.find(({ mount_path }) => mount_path === '/cloudsql');
  const volume = objectsOf(volumes).find(({ name }) => name === mount?.name);
  return objectsOf(volume?.cloud_sql_instance).flatMap(({ instances }) => instances);
}
