import { expect, test } from 'vitest';
import { toolkitVersion } from '../../src/shared/core/version.ts';
import { textOf } from './source.ts';

test('services register the version of package.json', () => {
  expect(toolkitVersion, 'update src/shared/core/version.ts').toBe(
    JSON.parse(textOf('package.json')).version,
  );
});
