import { system } from '../../../src/shared/core/time.ts';
import { recordStoreContract } from '../../../src/testing/contracts/record-store.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { findsBrokenStores } from '../../support/fakes/broken-stores.ts';
import { brokenRecordStores } from '../support/broken-record-stores.ts';

findsBrokenStores(recordStoreContract, () => memoryRecordStore(system.clock), brokenRecordStores());
