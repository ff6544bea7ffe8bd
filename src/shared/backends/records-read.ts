import { channel } from 'node:diagnostics_channel';

/**
 * Carries the number of records that each query of a store returns. A command shows their sum as
 * its progress, whichever code reads them.
 */
export const recordsRead = channel('pubsub-toolkit:records-read');
