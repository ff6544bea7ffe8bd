import type { Inspection } from '../store/inspection.ts';
import type { Server } from './server.ts';
import type { Tables } from './tables.ts';

export const postgresInspection = (_server: Server, _tables: Tables): Inspection => ({
  begin() {
    throw new Error('not built yet');
  },
  indexChecks: () => [],
});
