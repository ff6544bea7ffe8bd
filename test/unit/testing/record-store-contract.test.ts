import { system } from '../../../src/shared/core/time.ts';
import { recordStoreContract } from '../../../src/testing/contracts/record-store.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { brokenRecordStores } from '../../support/broken-record-stores.ts';
import { findsBrokenStores } from '../../support/broken-stores.ts';

findsBrokenStores(recordStoreContract, () => memoryRecordStore(system.clock), brokenRecordStores());
