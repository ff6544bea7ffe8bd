import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { freePort, untilAnswers } from '../../tools/scripts/servers/processes.ts';
import { installMs } from '../package/fresh-project.ts';
import { textOf } from '../rules/source.ts';
import { searchSize } from '../support/runner/seed.ts';
import {
  addressAuthority,
  startRedisServer,
  startSecureRedisServer,
} from '../support/servers/redis-server.ts';
import { missingGrants } from '../terraform/grants-used.ts';
import { emptyProject } from './support/empty-project.ts';
import { builtClone } from './support/folders.ts';
import { gcloudOn } from './support/gcloud/gcloud.ts';
import { section } from './support/page.ts';
import { stepsOf } from './support/steps.ts';
import { openTerminal, type Terminal } from './support/terminal.ts';

const location = { project: 'my-project', region: 'europe-west1' };
const byDataset = (lines: string) =>
  Object.groupBy(lines.trim().split('\n'), (line) => line.replace(/:.*/, ''));

/** The user's Memorystore instance, on a real server. */
async function memorystore() {
  const { port, kill } = await startSecureRedisServer('default', 'password', 'address');
  onTestFinished(kill);
  const values = {
    ...location,
    name: 'keys',
    host: '127.0.0.1',
    port,
    auth_string: 'password',
    server_ca_certs: [{ cert: String(addressAuthority) }],
    redis_configs: { 'maxmemory-policy': 'noeviction' },
    authorized_network: 'projects/my-project/global/networks/default',
  };
  return [
    { type: 'google_compute_network', values: { project: location.project, name: 'default' } },
    { type: 'google_redis_instance', values },
  ];
}

test.each(searchSize({ usual: ['Redis'], search: ['Redis', 'Firestore'] }))(
  'the guide to pipelines leads from an empty folder to a deployment on %s, with the printed output',
  { timeout: installMs },
  async (store) => {
    const redis = await startRedisServer();
    onTestFinished(redis.kill);
    const [port, pubsub, firestore] = [await freePort(), await freePort(), await freePort()];
    const ports: Record<string, unknown> = {
      8000: port,
      8085: pubsub,
      8080: firestore,
      6379: redis.port,
    };
    // The only change to the page is that its programs listen on free ports.
    const page = textOf('docs/pipelines.md')
      .replace(/\b(8000|8085|8080|6379)\b/g, (printed) => String(ports[printed]))
      .replaceAll(
        ' dev ',
        ` dev --pubsub-port ${pubsub} --firestore-port ${firestore} --tasks-port 0 `,
      );
    const guide = (heading: string) => section('docs/pipelines.md', heading, page);
    const local = guide('Run it locally');
    const clone = builtClone();
    const etl = { folder: join(clone.folder, '../etl'), env: { no_proxy: '127.0.0.1' } };

    const first = await openTerminal(etl, clone);
    await first.run(guide('Install').block('sh'));
    for (const { instruction, code } of stepsOf(page)) {
      const [, file] = /Save .*? as `(.+?)`/.exec(instruction) ?? [];
      if (file) await first.save(file, code);
    }
    /** Runs the publishers, and compares the new lines of the service with the page. */
    async function expectSteps(terminal: Terminal, script: string, output: () => string) {
      const before = output().length;
      expect(await terminal.run(script)).toBe('');
      await expect
        .poll(() => byDataset(output().slice(before)), { interval: 200 })
        .toEqual(byDataset(local.block('text')));
    }

    const service = first.start(local.block('sh', 'service.mjs'));
    await untilAnswers(`http://127.0.0.1:${port}`);
    for (const [keys, command] of [
      ['Firestore', local.block('sh', '--chain')],
      ['Redis', guide('Keep the keys in a local Redis').block('sh')],
    ] as const) {
      const dev = first.start(command);
      await expect.poll(dev.output, { interval: 200 }).toContain('# ready');
      expect(dev.output()).toContain(`with its keys in ${keys}`);
      await expectSteps(await openTerminal(etl), local.block('sh', 'job.mjs'), service.output);
      await dev.stop('SIGINT');
      expect(dev.output()).not.toMatch(/^[\d:]+ (warn|error) /m);
    }
    await service.stop('SIGINT');
    const tested = await first.run(guide('Test it').block('sh'));
    expect(tested).toMatch(/Tests +1 passed/);
    expect(tested).not.toContain('severity');

    const project = await emptyProject({ existing: store === 'Redis' ? await memorystore() : [] });
    const { stage } = project;
    let deployed: ReturnType<Terminal['start']> | undefined;
    const gcloud = gcloudOn(stage, project.projectId, {
      'run deploy': {
        flags: ['source=', 'region=', 'no-allow-unauthenticated', 'format='],
        async run({ name, required }) {
          const values = { project: project.projectId, location: required('region'), name };
          stage.cloud.addOutside('google_cloud_run_v2_service', values);
          const own = await freePort();
          deployed = first.start(`PORT=${own} npm start --silent`);
          await untilAnswers(`http://127.0.0.1:${own}`);
          stage.serve(name, own);
          return `https://${name}-${stage.cloud.project.number}.${values.location}.run.app`;
        },
      },
    });
    const cloud = await openTerminal(project, etl, { standIns: { gcloud } });
    const deploy = guide('Deploy it');
    await cloud.run(section('docs/deploying.md', 'Prepare the project').block('sh'));
    if (store === 'Redis')
      await cloud.save(
        'main.tf',
        deploy.block('hcl', 'module').replace(/}$/, `${deploy.block('hcl', 'cache')}\n}`),
      );
    expect(await cloud.run(deploy.block('sh'))).not.toContain('Warning');
    const publish = guide('Publish to the deployment');
    await expectSteps(cloud, publish.block('sh'), () => deployed?.output() ?? '');
    await cloud.run(publish.inline('status'));
    expect(missingGrants(stage)).toEqual([]);
    expect(stage.log.filter(({ severity }) => /WARNING|ERROR/.test(String(severity)))).toEqual([]);
  },
);
