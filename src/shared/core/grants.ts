import { textOf } from './errors.ts';

/** The gRPC status. */
const permissionDenied = 7;

/**
 * The command that grants a role. The user fills in the account, which Google's clients do not
 * reveal without a request.
 */
export const grantCommand = (role: string, projectId = 'PROJECT'): string =>
  `gcloud projects add-iam-policy-binding ${projectId} --member=serviceAccount:ACCOUNT --role=roles/${role}`;

/**
 * The text of an error from one of Google's clients. If a permission is missing, it ends with the
 * command that grants `role`.
 */
export function textWithGrant(error: unknown, role: string): string {
  const text = textOf(error);
  // A disabled API has the same status, and its text says how to enable it.
  if (Object(error).code !== permissionDenied || /has not been used|is disabled/.test(text))
    return text;
  return `${text}; \`${grantCommand(role)}\` grants the permission`;
}
