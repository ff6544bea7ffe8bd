import { hash, keyHashOf } from '../../core/message.ts';
import type { DelayRecord } from '../../delay/ledger.ts';
import { type DelayQueries, delayFields } from '../store/inspection.ts';
import { delayRowOf, histogramOf, listedDelayOf, readableDelayRowOf } from '../store/rows.ts';
import { inStateByDueTime } from './delays.ts';
import { type Reader, rowsOf } from './inspect-reader.ts';

/** A time is stored as a timestamp, without `Ms` in its name. */
const fields = ['v', ...delayFields.map((name) => name.replace(/Ms$/, '')), 'failure', 'erasedKey'];

const waitingStates: readonly DelayRecord['state'][] = ['pending', 'releasing'];

export function delayQueries(reader: Reader): DelayQueries {
  const { collection, documents, first, some, page, count, countIfIndexed } = reader;
  const delays = collection('ptk-delays');
  // One query for both states would have more than the 30 disjunctions that Firestore allows.
  const waiting = waitingStates.map((state) => inStateByDueTime(delays, state));
  const allWaiting = delays.where('state', 'in', waitingStates);
  const ofTopic = (topics: readonly string[]) => allWaiting.where('target', 'in', topics);
  return {
    pendingDelays(limit, { after, dueByMs } = {}) {
      const due = waiting
        .map((all) => (dueByMs === undefined ? all : all.where('dueAt', '<=', new Date(dueByMs))))
        .map((all) => all.select(...fields));
      return page(due, ['dueAt'], limit, after, readableDelayRowOf);
    },
    delaysInState(state, limit, after) {
      const all = inStateByDueTime(delays, state).select(...fields);
      return page([all], ['dueAt'], limit, after, listedDelayOf);
    },
    async countDelays(fromMs, untilMs, limit) {
      let sum = 0;
      for (const all of waiting) {
        const from = all.where('dueAt', '>=', new Date(fromMs));
        const found = await count(
          Number.isFinite(untilMs) ? from.where('dueAt', '<', new Date(untilMs)) : from,
          limit - sum,
        );
        if (found.isMore) return { count: limit, isMore: true };
        sum += found.count;
      }
      return { count: sum, isMore: false };
    },
    countDelayed: (limit, of) =>
      countIfIndexed(of ? ofTopic(of.topics) : allWaiting.orderBy('shard').orderBy('dueAt'), limit),
    delaysOfTopic: (topics, limit) =>
      some(ofTopic(topics).select(...fields), limit, readableDelayRowOf),
    delayById: async (id) => rowsOf(await documents([delays.doc(hash(id))], fields), delayRowOf)[0],
    async delaysOfKey(key, limit) {
      const ofKey = delays.where('keyHash', '==', keyHashOf(key)).select(...fields);
      return (await first(ofKey, limit, delayRowOf)).filter((delay) => delay.key === key);
    },
    async lateness(fromMs, limit) {
      const hours = collection('ptk-lateness').where('hourAt', '>=', new Date(fromMs));
      return (await some(hours.orderBy('hourAt'), limit, histogramOf)).rows;
    },
  };
}
