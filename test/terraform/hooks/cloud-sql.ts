import { once } from 'node:events';
import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import http, { type IncomingMessage } from 'node:http';
import https from 'node:https';
import net, { type AddressInfo, type Server, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import tls from 'node:tls';
import type { Emulator } from '../../../src/emulator/server.ts';
import { makeCertificate } from '../../support/servers/cloud-front/certificate.ts';
import { metadataOf } from '../../support/servers/cloud-front/metadata.ts';
import { createTokens } from '../../support/servers/cloud-front/tokens.ts';
import { existingPostgres, projectId } from '../cases.ts';
import type { Cloud } from '../provider/cloud.ts';
import { objectsOf, text, type Values } from '../provider/values.ts';
import { grantsIn } from './accounts.ts';
import { instanceCertificates } from './cloud-sql-certificates.ts';
import { startMigratedPostgres } from './postgres.ts';

export type CloudSql = Awaited<ReturnType<typeof startCloudSql>>;
export type IpType = 'PRIMARY' | 'PRIVATE';

const { connection_name: connectionName, secret: secretId } = existingPostgres;
const [, region, name] = connectionName.split(':');
const instance = `projects/${projectId}/instances/${name}`;
const secret = `projects/${projectId}/secrets/${secretId}`;
const client = { role: 'roles/cloudsql.client', on: instance };
const accessor = { role: 'roles/secretmanager.secretAccessor', on: secret };

/**
 * A real Postgres behind stand-ins for Secret Manager, the Cloud SQL Admin API and an instance's
 * TLS port, all on loopback. The stand-ins enforce the applied grants.
 * @param ipType the only kind of address that the instance has
 */
export async function startCloudSql(emulator: Emulator, cloudOf: () => Cloud, ipType: IpType) {
  const folder = await mkdtemp(join(tmpdir(), 'ptk-sql-'));
  const postgres = await startMigratedPostgres();
  const { file, ...ofApis } = await makeCertificate(folder);
  const { sign, ...ofInstance } = await instanceCertificates(folder, `${projectId}:${name}`);
  const tokens = createTokens(3_599);
  const servers: Server[] = [];
  const sockets = new Set<Socket>();
  const used = new Set<string>();
  /** The secret's value ends with a newline, as it would if a user had stored it with `echo`. */
  const url = `postgres://${postgres.login}@/postgres?host=/cloudsql/${connectionName}\n`;

  const listen = async (server: Server, at: net.ListenOptions = { host: '127.0.0.1', port: 0 }) => {
    servers.push(server.on('connection', (socket) => sockets.add(socket)).listen(at));
    await once(server, 'listening');
    return String((server.address() as AddressInfo).port);
  };
  const toPostgres = (socket: Socket) => {
    const server = net.connect(postgres.port, '127.0.0.1');
    socket.pipe(server).pipe(socket);
    for (const event of ['error', 'close']) {
      socket.on(event, () => server.destroy());
      server.on(event, () => socket.destroy());
    }
  };
  /** @throws Error if the account lacks the role */
  const use = (email: string | undefined, { role, on }: typeof client) => {
    const grants = grantsIn(cloudOf().all());
    if (!grants.some((one) => one.account === email && one.role === role && one.on === on))
      throw new Error(`${email} has no ${role} on ${on}`);
    used.add(`${email} ${role}`);
  };

  const call = async (request: IncomingMessage) => {
    const email = tokens.accountOf(request.headers.authorization)?.email;
    const target = `${request.headers.host}${request.url}`;
    if (target === `secretmanager.googleapis.com/v1/${secret}/versions/latest:access`) {
      use(email, accessor);
      return { payload: { data: Buffer.from(url).toString('base64') } };
    }
    const method = target.replace(`sqladmin.googleapis.com/sql/v1beta4/${instance}`, '');
    if (method === target) throw new Error(`there is no ${target}`);
    use(email, client);
    if (method === ':generateEphemeralCert')
      return { ephemeralCert: { cert: await sign(Object(await json(request)).public_key) } };
    return {
      region,
      ipAddresses: [{ type: ipType, ipAddress: '127.0.0.1' }],
      serverCaCert: { cert: ofInstance.cert, expirationTime: '2100-01-01T00:00:00Z' },
    };
  };
  const apis = https.createServer(ofApis, async (request, response) => {
    const [status, body] = await call(request).then(
      (result) => [200, result] as const,
      ({ message }: Error) => [403, { error: { status: 'PERMISSION_DENIED', message } }] as const,
    );
    response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body));
  });
  const ports = {
    CLOUD_FRONT_PORT: await listen(apis),
    CLOUD_FRONT_SQL_PORT: await listen(
      tls.createServer({ ...ofInstance, ca: ofInstance.cert, requestCert: true }, toPostgres),
    ),
  };
  await mkdir(join(folder, connectionName));
  await listen(net.createServer(toPostgres), {
    path: join(folder, connectionName, '.s.PGSQL.5432'),
  });

  return {
    postgres,
    /** The grants that calls have needed so far, each as `EMAIL ROLE`. */
    used: used as ReadonlySet<string>,
    /**
     * The environment variables that redirect a function's calls to Google's hosts to the local
     * fakes.
     */
    async envOf(email: string): Promise<Readonly<Record<string, string>>> {
      const account = await emulator.account(email);
      const metadata = metadataOf({ projectId, account, tokens, identity: emulator.identity });
      return {
        ...ports,
        GCE_METADATA_HOST: `127.0.0.1:${await listen(http.createServer(metadata))}`,
        METADATA_SERVER_DETECTION: 'assume-present',
        NODE_EXTRA_CA_CERTS: file,
        NODE_OPTIONS: `--import=${new URL('../../support/servers/cloud-front/loopback.ts', import.meta.url)}`,
        HOME: folder,
      };
    },
    /**
     * The value that Cloud Run gives a variable from a secret. It names the socket only if the
     * service mounts the instance.
     */
    secretVariable(reference: Values, { service_account, volumes }: Values): string {
      use(text(service_account), { ...accessor, on: text(reference.secret) });
      const mounted = objectsOf(volumes).flatMap(({ cloud_sql_instance }) =>
        objectsOf(cloud_sql_instance).flatMap(({ instances }) => instances),
      );
      if (!mounted.includes(connectionName)) throw new Error(`${connectionName} is not mounted`);
      use(text(service_account), client);
      return url.trim().replace('/cloudsql', folder);
    },
    async close() {
      for (const socket of sockets) socket.destroy();
      await Promise.all(servers.map((server) => once(server.close(), 'close')));
      await postgres.close();
      await rm(folder, { recursive: true });
    },
  };
}
