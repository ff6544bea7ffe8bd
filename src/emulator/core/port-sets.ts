export type ListeningServer = { readonly address: string; close(): Promise<void> };

const serviceNames = ['pubsub', 'firestore', 'tasks'] as const;
type ServiceName = (typeof serviceNames)[number];

/** The port of each service. A missing port, or 0, selects a free port. */
export type Ports = {
  readonly pubsub?: number;
  readonly firestore?: number;
  readonly tasks?: number;
};
export type Addresses = Readonly<Record<ServiceName, string>>;

export const hostVariables = {
  pubsub: 'PUBSUB_EMULATOR_HOST',
  firestore: 'FIRESTORE_EMULATOR_HOST',
  tasks: 'CLOUD_TASKS_EMULATOR_HOST',
} as const;

export const variablesOf = (addresses: Addresses): Readonly<Record<string, string>> => ({
  ...Object.fromEntries(
    serviceNames.map((service) => [hostVariables[service], addresses[service]]),
  ),
  METADATA_SERVER_DETECTION: 'none',
});

/**
 * Manages the emulator's ports. Each account, including the default account with all permissions,
 * gets its own set of three ports, one for each service.
 */
export function createPortSets(
  listen: (service: ServiceName, port: number, account: string) => Promise<ListeningServer>,
) {
  const sets: Promise<ReadonlyMap<ServiceName, ListeningServer>>[] = [];
  let isClosed = false;
  const closeAll = (servers: ReadonlyMap<ServiceName, ListeningServer>) =>
    Promise.all([...servers.values()].map(({ close }) => close()));
  const listenAll = async (account: string, ports: Ports) => {
    const servers = new Map<ServiceName, ListeningServer>();
    try {
      for (const service of serviceNames)
        servers.set(service, await listen(service, ports[service] ?? 0, account));
      return servers;
    } catch (error) {
      await closeAll(servers);
      throw error;
    }
  };
  return {
    /** Opens all three ports or none. @throws Error that names a port in use */
    async open(account: string, ports: Ports): Promise<Addresses> {
      if (isClosed) throw new Error('the emulator is closed');
      const opening = listenAll(account, ports);
      sets.push(opening);
      return Object.fromEntries(
        [...(await opening)].map(([service, { address }]) => [service, address]),
      ) as Addresses;
    },
    async close(): Promise<void> {
      isClosed = true;
      await Promise.all(sets.map((opening) => opening.then(closeAll, () => {})));
    },
  };
}
