import { createHash, randomUUID } from 'node:crypto';
import { type Call, failure, ok, type Reply } from './call.ts';
import { type Json, objectOf } from './json.ts';
import { certificate, projectNumber } from './output-fields.ts';

export interface CustomMethods {
  /** IAM policies, by the key of their resource. */
  readonly policies: ReadonlyMap<string, Json>;
  /** @returns undefined for a standard method */
  answer(call: Call): Reply | undefined;
}

/** The content is the second and last part of a multipart upload. */
function uploadedContent(bytes: Buffer): Buffer {
  const boundary = bytes.subarray(0, bytes.indexOf('\r\n'));
  const start = bytes.indexOf('\r\n\r\n', bytes.indexOf(boundary, boundary.length)) + 4;
  return bytes.subarray(start, bytes.lastIndexOf(boundary) - 2);
}

const keyOf = ({ api, path }: Call): string => `${api}/${path}`;

/**
 * Answers the API calls that do more than read or write a resource in `stored`, such as setting an
 * IAM policy or enabling an API.
 */
export function createCustomMethods(stored: Map<string, Json>): CustomMethods {
  const policies = new Map<string, Json>();
  const enabledApis = new Set<string>();
  const payloads = new Map<string, unknown>();

  const policyOf = (call: Call): Reply => ok(policies.get(keyOf(call)) ?? { etag: 'ACAB' });

  function setPolicy(call: Call): Reply {
    policies.set(keyOf(call), { ...objectOf(call.body.policy), etag: btoa(randomUUID()) });
    return policyOf(call);
  }

  function enableApis({ path, body }: Call): Reply {
    const ids = Array.isArray(body.serviceIds) ? body.serviceIds : path.split('/').slice(-1);
    for (const id of ids) enabledApis.add(id);
    return ok();
  }

  const listApis = (): Reply =>
    ok({
      services: [...enabledApis].map((id) => ({
        name: `projects/${projectNumber}/services/${id}`,
      })),
    });

  const describeProject = ({ path }: Call): Reply =>
    ok({ projectId: path.split('/')[1], projectNumber, lifecycleState: 'ACTIVE' });

  function upload(call: Call): Reply {
    const name = call.query.get('name');
    const md5Hash = createHash('md5').update(uploadedContent(call.bytes)).digest('base64');
    const object = { name, bucket: call.path.split('/')[1], generation: '1', md5Hash };
    stored.set(`${keyOf(call)}/${name}`, object);
    return ok(object);
  }

  function addSecretVersion({ api, path, body }: Call): Reply {
    const earlier = [...payloads.keys()].filter((name) => name.startsWith(`${path}/`));
    const version = { name: `${path}/versions/${earlier.length + 1}`, state: 'ENABLED' };
    payloads.set(version.name, body.payload);
    stored.set(`${api}/${version.name}`, version);
    return ok(version);
  }

  function withoutChange(call: Call): Reply {
    const resource = stored.get(keyOf(call));
    return resource ? ok(resource) : failure(404, `${call.path} was not found`);
  }

  /** Each pattern is matched against `API/PATH:VERB`. */
  const methods: readonly (readonly [RegExp, (call: Call) => Reply])[] = [
    [/:getIamPolicy$/, policyOf],
    [/:setIamPolicy$/, setPolicy],
    [/^cloudbilling\/.+\/billingInfo:$/, () => ok()],
    [/^cloudresourcemanager\/projects\/[^/]+:$/, describeProject],
    [/^cloudscheduler\/.+:resume$/, withoutChange],
    [
      /^memorystore\/.+\/certificateAuthority:$/,
      () => ok({ managedServerCa: { caCerts: [{ certificates: [certificate] }] } }),
    ],
    [/^redis\/.+\/authString:$/, () => ok({ authString: 'made-up' })],
    [/^secretmanager\/.+:addVersion$/, addSecretVersion],
    [/^secretmanager\/.+:access$/, ({ path }) => ok({ payload: payloads.get(path) })],
    [/^secretmanager\/.+:(enable|destroy)$/, withoutChange],
    [/^serviceusage\/.+:(enable|batchEnable)$/, enableApis],
    [/^serviceusage\/.+\/services:$/, listApis],
    [/^storage\/.+:upload$/, upload],
    [/:\w+$/, ({ verb }) => failure(400, `The mock lacks the method ${verb}.`)],
  ];

  return {
    policies,
    answer: (call) =>
      methods.find(([pattern]) => pattern.test(`${keyOf(call)}:${call.verb}`))?.[1](call),
  };
}
