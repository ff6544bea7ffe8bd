import { expect, test } from 'vitest';
import { rolePermissions } from '../../../src/emulator/iam/roles.ts';

test.each([
  ['pubsub.viewer', 'pubsub.schemas.listRevisions'],
  ['datastore.user', 'datastore.databases.list'],
  ['datastore.viewer', 'datastore.schemas.get'],
  ['datastore.indexAdmin', 'datastore.schemas.create'],
])('roles/%s has %s', (role, permission) => {
  expect(rolePermissions.get(`roles/${role}`)).toContain(permission);
});
