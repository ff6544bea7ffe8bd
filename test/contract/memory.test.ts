import { describe, test } from 'vitest';
import { system } from '../../src/shared/core/time.ts';
import { recordStoreContract } from '../../src/testing/contracts/record-store.ts';
import { memoryRecordStore } from '../../src/testing/memory.ts';

describe('RecordStore: memory', () => recordStoreContract({ test }, () => memoryRecordStore(system.clock)));
