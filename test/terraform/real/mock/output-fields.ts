import { type Json, objectOf, objectsOf } from './json.ts';

export const projectNumber = '123456789012';
export const certificate = '-----BEGIN CERTIFICATE-----\nnone\n-----END CERTIFICATE-----';

export const serviceUri = (id: string): string => `https://${id}-abcdefghij-ew.a.run.app`;

/** @param id the last segment of the resource's name */
type OutputFields = (resource: Json, id: string) => Json;

const computeFields: OutputFields = ({ name }, id) => ({
  name: id,
  id: '1',
  selfLink: `https://www.googleapis.com/compute/v1/${name}`,
});

/** The fields that Google sets, as far as the provider or the modules need them, by API and collection. */
export const outputFields: Readonly<Record<string, OutputFields>> = {
  'appengine apps': (_, id) => ({ codeBucket: `staging.${id}.appspot.com` }),
  'cloudfunctions functions': (resource, id) => {
    const config = objectOf(resource.serviceConfig);
    const variables = { ...objectOf(config.environmentVariables), LOG_EXECUTION_ID: 'true' };
    return {
      state: 'ACTIVE',
      serviceConfig: { ...config, uri: serviceUri(id), environmentVariables: variables },
    };
  },
  'cloudscheduler jobs': () => ({ state: 'ENABLED' }),
  'compute networks': computeFields,
  'compute subnetworks': computeFields,
  'firestore fields': ({ ttlConfig }) => (ttlConfig ? { ttlConfig: { state: 'ACTIVE' } } : {}),
  'iam serviceAccounts': (_, email) => ({
    email,
    projectId: email.split(/[@.]/)[1],
    uniqueId: '1',
  }),
  'logging metrics': (_, id) => ({ name: id }),
  'memorystore instances': ({ endpoints, mode }) => {
    const [requested] = objectsOf(objectsOf(endpoints)[0]?.connections);
    const connection = (connectionType: string, ipAddress: string): Json => ({
      pscAutoConnection: {
        ...objectOf(requested?.pscAutoConnection),
        connectionType,
        ipAddress,
        port: 6379,
      },
    });
    const connections =
      mode === 'CLUSTER'
        ? [connection('CONNECTION_TYPE_DISCOVERY', '10.9.0.4')]
        : [
            connection('CONNECTION_TYPE_READER', '10.9.0.3'),
            connection('CONNECTION_TYPE_PRIMARY', '10.9.0.2'),
          ];
    return { state: 'ACTIVE', endpoints: [{ connections }] };
  },
  'redis instances': ({ transitEncryptionMode }) => ({
    host: '10.9.0.2',
    port: 6378,
    serverCaCerts: transitEncryptionMode === 'SERVER_AUTHENTICATION' ? [{ cert: certificate }] : [],
  }),
  'run services': (_, id) => ({
    uri: serviceUri(id),
    ingress: 'INGRESS_TRAFFIC_ALL',
    launchStage: 'GA',
  }),
  'storage b': (_, id) => ({ name: id, id, projectNumber }),
};
