import { errorWithInfo } from '../core/error-info.ts';
import { type RpcError, status } from '../core/grpc.ts';
import type { Need } from '../core/methods.ts';

/**
 * Truncating names to this length keeps the error's gRPC trailer below the 8 KiB that clients
 * accept.
 */
const longestName = 400;

/**
 * Builds a PERMISSION_DENIED error: Google's message, followed by the account, permission and
 * resource.
 */
export function refusalOf(rpc: string, account: string, need: Need): RpcError {
  const [permission = '', resource = ''] = [need.permission, need.resource].map((text) =>
    text.slice(0, longestName).toWellFormed(),
  );
  const words = rpc.startsWith('CloudTasks.')
    ? `The principal (user or service account) lacks IAM permission "${permission}" for the resource "${resource}" (or the resource may not exist).`
    : rpc.startsWith('Firestore')
      ? 'Missing or insufficient permissions.'
      : 'User not authorized to perform this action.';
  return errorWithInfo(
    status.PERMISSION_DENIED,
    `${words} [strict emulator: ${account} lacks ${permission} on ${resource}]`,
    {
      reason: 'IAM_PERMISSION_DENIED',
      domain: 'iam.googleapis.com',
      metadata: { permission, resource },
    },
  );
}
