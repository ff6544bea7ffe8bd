import { textOf } from './errors.ts';
import { gcloudIn } from './gcloud.ts';

/** The gRPC status. */
export const permissionDenied = 7;

/** Whether an error, or its text, reports a disabled API. A missing role has the same status. */
export const isDisabledApi = (error: unknown): boolean =>
  Object(error).reason === 'SERVICE_DISABLED' ||
  /has not been used|API is (disabled|not enabled)|SERVICE_DISABLED/.test(textOf(error));

/** No role helps against these causes, which the error's own text names. */
const otherCauses =
  /is disabled|requires billing|requires a quota project|VPC Service Controls|vpcServiceControls/;

/** The services whose API is not named like their roles. */
const apis: Readonly<Record<string, string>> = { datastore: 'firestore', cloudsql: 'sqladmin' };

/**
 * The text of an error from one of Google's clients. If the call was denied, the text ends with the
 * command that enables the API or grants `role`. The user fills in the account, which Google's
 * clients do not reveal without a request.
 */
export function textWithGrant(error: unknown, role: string, projectId?: string): string {
  const text = textOf(error);
  if (isDisabledApi(error)) {
    const [service = ''] = role.split('.');
    const [, api = apis[service] ?? service] = /\/api\/(\w+)\.googleapis\.com/.exec(text) ?? [];
    // The API may be disabled in the caller's project, and not in the project of the resource.
    const [, project = projectId] = /in project ([\w:.-]*\w)/.exec(text) ?? [];
    const command = gcloudIn(project).enableService(`${api}.googleapis.com`);
    return `${text.replace(/\.( Enable it by .*)?$/s, '')}; \`${command}\` enables the API`;
  }
  if (Object(error).code !== permissionDenied || otherCauses.test(text)) return text;
  return `${text}; \`${gcloudIn(projectId).grant(role)}\` grants the permission`;
}
