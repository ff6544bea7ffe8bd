import { describe, test } from 'vitest';
import { recordStoreContract } from '../../../src/testing/contracts/record-store.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';

describe('RecordStore: memory', () =>
  recordStoreContract({ test }, () => memoryRecordStore(system.clock)));
