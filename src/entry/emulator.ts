export { startEmulator } from '../console/emulator.ts';
export {
  createFaults,
  type FaultKind,
  type FaultPlan,
  type FaultRule,
  type Faults,
  faultKinds,
  seededRandom,
} from '../emulator/core/faults.ts';
export { type ManualTime, manualTime, realTime, type Time } from '../emulator/core/time.ts';
export type { Emulator, EmulatorOptions } from '../emulator/server.ts';
