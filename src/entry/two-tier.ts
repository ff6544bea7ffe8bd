export { type DoneCache, type TwoTierParts, twoTierRecordStore } from '../shared/dedup/two-tier.ts';
