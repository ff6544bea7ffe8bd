import domain from 'node:domain';
import { EventEmitter } from 'node:events';
import { stat } from 'node:fs';
import { Socket } from 'node:net';
import { MessageChannel } from 'node:worker_threads';
import { type Context, deadLetter } from '../../../src/shared/core/delivery.ts';
import type { Message } from '../../../src/shared/core/message.ts';
import { system } from '../../../src/shared/core/time.ts';

const fail = () => {
  throw new Error('not caught');
};

/** Callbacks that run outside any request's async context, like those of a pooled connection. */
const queue: (() => unknown)[] = [];
const { port1: worker, port2: waker } = new MessageChannel();
worker.on('message', () => queue.shift()?.());
function runOutside(work: () => unknown): void {
  queue.push(work);
  waker.postMessage(null);
}
const emittedOutside = (emitter: EventEmitter, name: string) =>
  runOutside(() => emitter.emit(name, new Error('not heard')));

let waiting = () => {};
let hasRefused = false;

type Way = (done: (verdict?: unknown) => void, context: Context) => unknown;

const ways: Readonly<Record<string, Way>> = {
  timer: () => system.clock.after(1, fail),
  immediate: () => setImmediate(fail),
  tick: () => process.nextTick(fail),
  file: () => stat('.', fail),
  rejection: () => Promise.resolve().then(fail),
  socket: () => new Socket().destroy(new Error('not heard')),
  listener: () => emittedOutside(new EventEmitter().on('row', fail), 'row'),
  emitter: () => emittedOutside(new EventEmitter(), 'error'),
  ownDomain: () =>
    new Promise((caught) =>
      domain
        .create()
        .on('error', caught)
        .run(() => setImmediate(fail)),
    ).then(fail),
  refusalThenTimer(done) {
    if (hasRefused) system.clock.after(1, fail);
    else done(deadLetter('refused'));
    hasRefused = true;
  },
  abortListener: (_, { signal }) => signal.addEventListener('abort', fail),
  outside: () => runOutside(fail),
  wait(done) {
    waiting = done;
    console.log('{"message":"waiting"}');
  },
  release(done) {
    waiting();
    done();
  },
};

/** Starts its work only when it is awaited, as a query builder does. */
// biome-ignore lint/suspicious/noThenProperty: it must be a thenable.
const lazy = { then: () => setImmediate(fail) };

/** A module sink whose behaviour is selected by the message attribute `does`. */
export default ({ attributes }: Message, context: Context) =>
  attributes.does === 'thenable'
    ? lazy
    : new Promise((done) => ways[attributes.does ?? '']?.(done, context));
