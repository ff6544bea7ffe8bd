import { invalid, textOf } from '../../core/errors.ts';
import { loginCommand } from '../../core/gcloud.ts';
import { cloudScope } from './admin.ts';
import { authHeadersOf } from './auth-headers.ts';

/** The account that a command runs as on Google Cloud. */
export type Identity = {
  /** Unknown for a user's credentials. */
  readonly email: string | undefined;
  /** For Google's clients, if it is not the one that they find by themselves. */
  readonly authClient: object | undefined;
  headers(): Promise<Record<string, string>>;
};

/**
 * Application Default Credentials, or a service account that they may impersonate.
 * @throws INVALID_SETTINGS if they yield no token
 */
export async function findIdentity(impersonated: string | undefined): Promise<Identity> {
  if (impersonated !== undefined && !/^[\w.-]+@[\w.-]+$/.test(impersonated))
    throw invalid(
      `the account to impersonate is ${JSON.stringify(impersonated)}; it must be the email of a service account`,
    );
  const { GoogleAuth, Impersonated } = await import('google-auth-library');
  const auth = new GoogleAuth({ scopes: [cloudScope] });
  const own = await auth.getClient().catch((error: unknown) => {
    throw invalid(`no credentials for Google Cloud: run ${loginCommand} (${textOf(error)})`);
  });
  /**
   * Version 9 of the library returns a plain object, and later ones `Headers`. Each of Google's
   * clients expects the form of its own version, so the result has both.
   */
  class ForEveryClient extends Impersonated {
    override async getRequestHeaders(url?: string) {
      const headers = await authHeadersOf({
        getRequestHeaders: () => super.getRequestHeaders(url),
      });
      return Object.assign(new Headers(headers), headers);
    }
  }
  const client =
    impersonated === undefined
      ? own
      : new ForEveryClient({
          sourceClient: own,
          targetPrincipal: impersonated,
          targetScopes: [cloudScope],
        });
  await client.getAccessToken().catch((error: unknown) => {
    const fix =
      impersonated === undefined
        ? `run ${loginCommand}`
        : `you need roles/iam.serviceAccountTokenCreator on ${impersonated}`;
    throw invalid(`no access token for Google Cloud: ${fix} (${textOf(error)})`);
  });
  return {
    email: impersonated ?? (await auth.getCredentials().catch(() => undefined))?.client_email,
    authClient: client === own ? undefined : client,
    headers: () => authHeadersOf(client),
  };
}
