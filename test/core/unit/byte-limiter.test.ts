import { expect, test } from 'vitest';
import { createByteLimiter } from '../../../src/shared/core/byte-limiter.ts';

const kb = 1_000;

/**
 * A limiter of 1 MB. `come` requests bytes under a name, `go` releases them, and `inside` lists the
 * admitted names in order.
 */
function setUp() {
  const room = createByteLimiter(1_000 * kb);
  const leaves = new Map<string, () => void>();
  return {
    come: (name: string, bytes: number) =>
      room.enter(bytes, (leave) => void leaves.set(name, leave)),
    go(name: string) {
      const leave = leaves.get(name) ?? expect.fail(`${name} is not in`);
      leaves.delete(name);
      leave();
    },
    inside: () => [...leaves.keys()],
  };
}

test('admits items up to the byte limit, and queued items in order as space is freed', () => {
  const { come, go, inside } = setUp();
  for (const [name, size] of Object.entries({ a: 600, b: 400, c: 700, d: 200, e: 200 }))
    come(name, size * kb);
  expect(inside()).toEqual(['a', 'b']);
  go('b');
  expect(inside()).toEqual(['a']);
  go('a');
  expect(inside()).toEqual(['c', 'd']);
  go('d');
  expect(inside()).toEqual(['c', 'e']);
});

test('admits an oversized item once no other large item is active', () => {
  const { come, go, inside } = setUp();
  come('a', 200 * kb);
  come('huge', 5_000 * kb);
  come('b', 200 * kb);
  expect(inside()).toEqual(['a']);
  go('a');
  expect(inside()).toEqual(['huge']);
  go('huge');
  expect(inside()).toEqual(['b']);
});

test('never queues a small item', () => {
  const { come, inside } = setUp();
  come('huge', 5_000 * kb);
  come('large', 101 * kb);
  come('small', 100 * kb);
  expect(inside()).toEqual(['huge', 'small']);
});

test('admits each queued item once, even if items leave synchronously', () => {
  const room = createByteLimiter(1_000 * kb);
  const came: string[] = [];
  let leaveFirst = () => {};
  room.enter(900 * kb, (leave) => {
    leaveFirst = leave;
  });
  for (const name of ['a', 'b', 'c'])
    room.enter(900 * kb, (leave) => {
      came.push(name);
      leave();
    });
  leaveFirst();
  expect(came).toEqual(['a', 'b', 'c']);
});
