import { readFileSync } from 'node:fs';

/**
 * Copies of the protos in Google's client packages, which the build writes into this module. Only a
 * bundled program loads the module, because such a program lacks those packages.
 */
export const packedProtos: Readonly<Record<string, string>> = {
  '@google-cloud/firestore': readFileSync(
    new URL('../../../node_modules/@google-cloud/firestore/build/protos/v1.json', import.meta.url),
    'utf8',
  ),
  '@google-cloud/firestore#admin': readFileSync(
    new URL(
      '../../../node_modules/@google-cloud/firestore/build/protos/admin_v1.json',
      import.meta.url,
    ),
    'utf8',
  ),
  '@google-cloud/pubsub': readFileSync(
    new URL('../../../node_modules/@google-cloud/pubsub/build/protos/protos.json', import.meta.url),
    'utf8',
  ),
  '@google-cloud/tasks': readFileSync(
    new URL('../../../node_modules/@google-cloud/tasks/build/protos/protos.json', import.meta.url),
    'utf8',
  ),
};
