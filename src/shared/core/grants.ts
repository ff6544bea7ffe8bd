import { textOf } from './errors.ts';
import { gcloudIn } from './gcloud.ts';

/** The gRPC status. */
const permissionDenied = 7;

/**
 * The text of an error from one of Google's clients. If a permission is missing, it ends with the
 * command that grants `role`. The user fills in the account, which Google's clients do not reveal
 * without a request.
 */
export function textWithGrant(error: unknown, role: string): string {
  const text = textOf(error);
  // A disabled API has the same status, and its text says how to enable it.
  if (Object(error).code !== permissionDenied || /has not been used|is disabled/.test(text))
    return text;
  return `${text}; \`${gcloudIn().grant(role)}\` grants the permission`;
}
