import { hostVariables, type Ports } from '../core/port-sets.ts';
import { listOf, matching, numeric, objectOf, optional } from '../core/schema.ts';
import type { Authority } from './authority.ts';
import { type Grant, grantSchema } from './grants.ts';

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

export type Accounts = ReturnType<typeof createAccounts>;

/**
 * Manages the emulator's service accounts. Clients send no credentials to an emulator, so each
 * account gets three ports of its own, and the port identifies the caller.
 * @param serve opens the ports of an account, and returns its environment variables
 */
export function createAccounts(
  authority: Authority,
  serve: (email: string, ports: Ports) => Promise<Account['env']>,
) {
  const accounts = new Map<string, Promise<Account>>();
  const open = (email: string, ports: Ports) => {
    const opening = serve(email, ports).then((env) => ({ email, env }));
    accounts.set(email, opening);
    opening.catch(() => accounts.delete(email));
    return opening;
  };
  return {
    /**
     * Creates an account, or replaces its grants if some are given.
     * @throws Error that names what is wrong
     */
    async define(definition: unknown): Promise<Account> {
      accountSchema(definition, 'account');
      const { email, grants, ports } = structuredClone(definition as AccountDefinition);
      const account = await (accounts.get(email) ?? open(email, ports ?? {}));
      if (ports && !hasPorts(account, ports))
        throw new Error(`${email} already has other ports; leave ports out to change its grants`);
      if (grants) authority.grant(email, grants);
      return account;
    },
    list: (): Promise<Account[]> => Promise.all(accounts.values()),
  };
}

const hasPorts = ({ env }: Account, ports: Ports) =>
  Object.entries(ports).every(
    ([service, port]) => !port || env[hostVariables[service as keyof Ports]]?.endsWith(`:${port}`),
  );

const port = optional(
  numeric('a whole number from 0 to 65535', (n) => Number.isInteger(n) && n >= 0 && n <= 65_535),
);
const accountSchema = objectOf({
  email: matching(
    /^[^\s@:/]+@[^\s@:/]+$/,
    'an email address, such as shop@PROJECT.iam.gserviceaccount.com',
  ),
  grants: optional(listOf(grantSchema)),
  ports: optional(objectOf({ pubsub: port, firestore: port, tasks: port })),
});

/** @throws Error with the path of the invalid value, or for an account that is listed twice */
export function checkAccounts(given: readonly AccountDefinition[]): void {
  listOf(accountSchema)(given, 'accounts');
  const twice = given.map(({ email }) => email).find((one, at, all) => all.indexOf(one) < at);
  if (twice) throw new Error(`accounts has ${twice} twice; put all its grants into one entry`);
}
