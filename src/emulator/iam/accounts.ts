import { hostVariables, type Ports } from '../core/port-sets.ts';
import type { Authority } from './authority.ts';
import { checkEmail, checkGrants, type Grant } from './grants.ts';

/** A service account of an emulator that enforces IAM (`strict`). */
export type Account = {
  readonly email: string;
  /** The environment variables that make a process call the emulator as this account. */
  readonly env: Readonly<Record<string, string>>;
};

/** An account as a file or the control API defines it. */
export type AccountDefinition = {
  readonly email: string;
  readonly grants?: readonly Grant[];
  readonly ports?: Ports;
};

export type Accounts = {
  /**
   * Creates an account, or replaces its grants if some are given.
   * @throws Error that names what is wrong
   */
  define(definition: unknown): Promise<Account>;
  list(): Promise<Account[]>;
};

/**
 * Manages the emulator's service accounts. Clients send no credentials to an emulator, so each
 * account gets three ports of its own, and the port identifies the caller.
 * @param serve opens the ports of an account, and returns its environment variables
 */
export function createAccounts(
  authority: Authority,
  serve: (email: string, ports: Ports) => Promise<Account['env']>,
): Accounts {
  const accounts = new Map<string, Promise<Account>>();
  const open = (email: string, ports: Ports) => {
    const opening = serve(email, ports).then((env) => ({ email, env }));
    accounts.set(email, opening);
    opening.catch(() => accounts.delete(email));
    return opening;
  };
  return {
    async define(definition) {
      const { email, grants, ports } = checkDefinition(definition);
      const account = await (accounts.get(email) ?? open(email, ports ?? {}));
      if (ports && !hasPorts(account, ports))
        throw new Error(`${email} already has other ports; leave ports out to change its grants`);
      if (grants) authority.grant(email, grants);
      return account;
    },
    list: () => Promise.all(accounts.values()),
  };
}

const hasPorts = ({ env }: Account, ports: Ports) =>
  Object.entries(ports).every(
    ([service, port]) => !port || env[hostVariables[service as keyof Ports]]?.endsWith(`:${port}`),
  );

const isObject = (given: unknown): given is Record<string, unknown> =>
  typeof given === 'object' && given !== null && !Array.isArray(given);

function checkDefinition(given: unknown): AccountDefinition {
  if (!isObject(given)) throw new Error('an account must be an object { email, grants, ports }');
  const { email: address, grants, ports, ...others } = given;
  const email = checkEmail(address);
  const [unknown] = Object.keys(others);
  if (unknown !== undefined)
    throw new Error(
      `the account ${email} has the unknown field "${unknown}"; expected one of email, grants, ports`,
    );
  const isPort = ([service, port]: [string, unknown]) =>
    Object.hasOwn(hostVariables, service) &&
    typeof port === 'number' &&
    Number.isInteger(port) &&
    port >= 0 &&
    port <= 65_535;
  if (ports !== undefined && !(isObject(ports) && Object.entries(ports).every(isPort)))
    throw new Error(
      `the ports of ${email} must be { pubsub, firestore, tasks }, each a whole number from 0 to 65535`,
    );
  return {
    email,
    ...(grants !== undefined && { grants: checkGrants(email, grants) }),
    ...(ports !== undefined && { ports }),
  };
}
