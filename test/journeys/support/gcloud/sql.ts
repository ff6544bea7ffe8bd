import { once } from 'node:events';
import { mkdirSync } from 'node:fs';
import { connect, createServer, type ListenOptions } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { parseArgs } from 'node:util';
import { onTestFinished } from 'vitest';
import { startCloudSqlServer } from '../empty-database.ts';
import { emptyFolder } from '../terminal.ts';
import { type Commands, namedResources } from './command.ts';

/** Cloud SQL's default `max_connections`. Only the Enterprise edition has these tiers. */
const connectionLimits: Readonly<Record<string, number>> = { 'db-f1-micro': 25, 'db-g1-small': 50 };

type Instance = Awaited<ReturnType<typeof startCloudSqlServer>> & { connectionName: string };

/**
 * Fakes Cloud SQL. Each instance is a real Postgres server, which the docs' commands reach through
 * the fake Auth Proxy or a mounted socket.
 */
export function cloudSqlInstances(projectId: string) {
  const instances = namedResources<Instance>('instance');

  async function forward(connectionName: string, from: ListenOptions) {
    const instance = instances.get(connectionName.replace(/.*:/, ''));
    if (instance.connectionName !== connectionName)
      throw new Error(`The connection name is ${instance.connectionName}, not ${connectionName}.`);
    const server = createServer({ noDelay: true }, (socket) =>
      pipeline(socket, connect(instance.port, '127.0.0.1').setNoDelay(), socket, () => {}),
    );
    onTestFinished(() => void server.close());
    await once(server.listen(from), 'listening');
  }

  const commands: Commands = {
    'sql instances create': {
      api: 'sqladmin',
      flags: ['region=', 'database-version=', 'edition=', 'tier=', 'root-password='],
      async run({ name, required }) {
        const limit = connectionLimits[required('tier')];
        const isPostgres = required('database-version').startsWith('POSTGRES_');
        if (!limit || !isPostgres || required('edition') !== 'enterprise')
          throw new Error('The stand-in supports only Postgres on a shared-core Enterprise tier.');
        instances.add(name, {
          connectionName: `${projectId}:${required('region')}:${name}`,
          ...(await startCloudSqlServer(required('root-password'), {
            max_connections: limit,
            fsync: 'on',
            full_page_writes: 'on',
          })),
        });
      },
    },
    'sql databases create': {
      flags: ['instance='],
      async run({ name, required }) {
        await instances.get(required('instance')).createDatabase(name);
        return `Created database [${name}].\n`;
      },
    },
    'sql instances delete': { run: ({ name }) => instances.remove(name).stop() },
  };

  return {
    commands,
    remaining: instances.names,
    /** Stands in for `cloud-sql-proxy`. The command ends, but its port stays open. */
    async proxy(args: readonly string[]) {
      const options = { port: { type: 'string' } } as const;
      const { values, positionals } = parseArgs({ args, options, allowPositionals: true });
      if (!values.port) throw new Error('Pass a free port as --port.');
      await forward(String(positionals[0]), { host: '127.0.0.1', port: Number(values.port) });
      return 'The proxy has started successfully and is ready for new connections!\n';
    },
    /** Returns a folder that has the instance's socket, as Cloud Run's `/cloudsql` does. */
    async mount(connectionName: string) {
      const folder = emptyFolder();
      mkdirSync(join(folder, connectionName));
      await forward(connectionName, { path: join(folder, connectionName, '.s.PGSQL.5432') });
      return folder;
    },
  };
}
