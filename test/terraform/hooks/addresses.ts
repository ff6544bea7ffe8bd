import type { Identity } from '../../../src/emulator/core/oidc.ts';
import { type Metadata, startIdTokenMetadata } from '../../support/servers/id-token-metadata.ts';
import type { Cloud } from '../provider/cloud.ts';
import type { Hooks } from '../provider/hooks.ts';
import { grantsIn } from './accounts.ts';
import { type Front, startFront } from './front.ts';

const runUrl = /https:\/\/([a-z0-9-]+)-\d+\.[a-z0-9-]+\.run\.app/g;

/** The project's owner, who may invoke every service. */
export const owner = 'owner@example.com';

export type Addresses = {
  /** The local proxy that stands in for Cloud Run's front end, for each service name. */
  readonly fronts: ReadonlyMap<string, Front>;
  /** Tells a service's proxy the local port on which the service listens. */
  serve(service: string, port: number): void;
  /**
   * The environment variables with which a process gets OIDC tokens for this account. The services'
   * proxies accept those tokens.
   */
  metadataFor(email: string): Promise<Metadata['env']>;
  /**
   * Returns the value with each Cloud Run URL replaced by the loopback URL of that service's proxy.
   * The service need not exist yet.
   */
  local<Value>(value: Value, cloud: Cloud): Promise<Value>;
  close(): Promise<void>;
};

export function createAddresses(identity: Identity): Addresses {
  const starting = new Map<string, Promise<unknown>>();
  const fronts = new Map<string, Front>();
  const ports = new Map<string, number>();
  const metadata: Metadata[] = [];
  const open = (service: string, cloud: Cloud) => {
    const mayInvoke = (email: string) =>
      email === owner ||
      grantsIn(cloud.all()).some(
        ({ account, role, on }) =>
          account === email && role === 'roles/run.invoker' && on.endsWith(`/${service}`),
      );
    const target = () => `http://127.0.0.1:${ports.get(service)}`;
    const started =
      starting.get(service) ??
      startFront({ identity, mayInvoke, target }).then((front) => fronts.set(service, front));
    starting.set(service, started);
    return started;
  };
  return {
    fronts,
    serve: (service, port) => void ports.set(service, port),
    async metadataFor(email) {
      const server = await startIdTokenMetadata((audience) => identity.token({ audience, email }));
      metadata.push(server);
      return server.env;
    },
    async local(value, cloud) {
      const json = JSON.stringify(value);
      await Promise.all([...json.matchAll(runUrl)].map(([, service = '']) => open(service, cloud)));
      return JSON.parse(
        json.replaceAll(runUrl, (_, service: string) => fronts.get(service)?.url ?? ''),
      );
    },
    close: async () =>
      void (await Promise.all([...fronts.values(), ...metadata].map((one) => one.close()))),
  };
}

/**
 * Wraps the hooks so that they create and update resources with loopback URLs. Terraform's state
 * keeps Google's URLs.
 */
export const withLocalAddresses = (hooks: Hooks, { local }: Addresses): Hooks =>
  Object.fromEntries(
    Object.entries(hooks).map(([type, hook]) => [
      type,
      {
        ...hook,
        create: async (values, cloud) => hook.create?.(await local(values, cloud), cloud),
        update: async (values, before, cloud) =>
          hook.update?.(await local(values, cloud), before, cloud),
      } satisfies Hooks[string],
    ]),
  );
