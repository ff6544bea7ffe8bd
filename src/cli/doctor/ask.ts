import type { Settings } from '../../runtime/config/settings.ts';
import { probePort } from '../../runtime/local/listening.ts';
import { codeOf, grpcCode } from '../../shared/backends/google/grpc.ts';
import { textOf } from '../../shared/core/errors.ts';
import { isDisabledApi, textWithGrant } from '../../shared/core/grants.ts';
import { shortName } from '../../shared/core/names.ts';
import type { Environment } from '../../shared/core/options.ts';
import { system, withTimeout } from '../../shared/core/time.ts';
import type { DeploymentLocation, PostgresLocation, Reach, ServiceName, Told } from './facts.ts';

/** The deployment to query, and the timeout of each call. */
export type Asking = DeploymentLocation & { readonly timeoutMs: number };

export function placeOf(
  settings: Settings,
  environment: Environment,
  folder: string,
  postgres?: PostgresLocation,
): DeploymentLocation {
  const { PUBSUB_EMULATOR_HOST: pubsub, CLOUD_TASKS_EMULATOR_HOST: tasks } = environment;
  const firestore = !postgres && environment.FIRESTORE_EMULATOR_HOST;
  return {
    projectId: settings.GOOGLE_CLOUD_PROJECT,
    database: settings.FIRESTORE_DATABASE,
    prefix: settings.COLLECTION_PREFIX,
    emulators: {
      ...(pubsub && { pubsub }),
      ...(firestore && { firestore }),
      ...(tasks && { tasks }),
    },
    folder,
    ...(postgres && { postgres }),
  };
}

export const timed = <T>({ timeoutMs }: Asking, work: () => Promise<T>): Promise<T> =>
  withTimeout(system.clock, timeoutMs, 'it', work(), 'SERVICE_UNAVAILABLE');

/** The gRPC status of a failed call, searched along the error's chain of causes. */
export function statusOf(error: unknown): unknown {
  const { cause } = Object(error) as { readonly cause?: unknown };
  return typeof codeOf(error) === 'number' || cause === undefined ? codeOf(error) : statusOf(cause);
}

/**
 * Runs a call with a timeout. Returns its result, or the reason why the call failed.
 * @param otherwise the results to return for specific gRPC error statuses
 * @param role the role to suggest if the call is denied
 */
export async function told<T>(
  place: Asking,
  work: () => Promise<T>,
  otherwise: readonly (readonly [status: number, answer: T])[] = [],
  role?: string,
): Promise<Told<T>> {
  try {
    return { value: await timed(place, work) };
  } catch (error) {
    const known = otherwise.find(([status]) => status === statusOf(error));
    if (known) return { value: known[1] };
    if (!role || statusOf(error) !== permissionDenied) return { unchecked: textOf(error) };
    // The library's error suggests the role that a service needs, which is broader than doctor
    // needs.
    return { unchecked: textWithGrant(Object(error).cause ?? error, role, place.projectId) };
  }
}

const [permissionDenied, unauthenticated] = [7, 16];

export async function reachOf(
  name: ServiceName,
  place: Asking,
  probe: () => Promise<unknown>,
): Promise<Told<Reach>> {
  const { emulators } = place;
  if (emulators[name] === undefined && Object.keys(emulators).length > 0)
    return { value: 'elsewhere' };
  try {
    await timed(place, probe);
    return { value: 'answers' };
  } catch (error) {
    const [status, text] = [statusOf(error), textOf(error)];
    if (status === grpcCode.notFound) return { value: 'missing' };
    if (status === unauthenticated || text.includes('default credentials'))
      return { value: 'stranger' };
    // An account that is denied one call may be allowed others.
    if (status === permissionDenied)
      return { value: isDisabledApi(error) ? 'disabled' : 'answers' };
    const address = emulators[name];
    return address === undefined
      ? { unchecked: text }
      : { value: (await probePort(address, place.timeoutMs)) === 'open' ? 'slow' : 'silent' };
  }
}

export const answers = (reach: Told<Reach>): boolean =>
  'value' in reach && reach.value === 'answers';

/**
 * Shortens a resource name if the resource is in this project, and otherwise keeps the full name.
 */
export const nameIn = (full: string, { projectId }: DeploymentLocation): string =>
  full.startsWith(`projects/${projectId}/`) ? shortName(full) : full;
