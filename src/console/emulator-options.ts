import type { EmulatorOptions } from '../emulator/server.ts';
import { is, type Shape } from '../shared/core/option-checks.ts';

const group = <Name extends keyof EmulatorOptions>(
  shape: Shape<NonNullable<EmulatorOptions[Name]>>,
) => is.object(shape);

/** The emulator itself validates the values that are `is.any` here. */
export const emulatorShape: Shape<EmulatorOptions> = {
  time: is.any,
  faults: group<'faults'>({ seed: is.any, rules: is.any }),
  host: is.any,
  ports: group<'ports'>({ pubsub: is.any, firestore: is.any, tasks: is.any }),
  strict: is.any,
  production: is.any,
  accounts: is.any,
  appEngineUrl: is.any,
  dataDir: is.any,
  allowedHosts: is.any,
  pubsub: group<'pubsub'>({
    ordering: is.oneOf('batch', 'strict'),
    exactlyOnce: is.oneOf('faithful', 'clean'),
  }),
  firestore: group<'firestore'>({ lockTimeoutMs: is.any, indexes: is.any }),
  tasks: group<'tasks'>({ tombstoneMs: is.any }),
};
