import { expect, test } from 'vitest';
import { type Scenario, underFaults } from '../../../src/testing/index.ts';
import { correctScenarios } from '../support/fault-scenarios.ts';

test('a handler that is not idempotent fails, with the seed and the assertion', async () => {
  const scenario: Scenario = async (ptk) => {
    const charges: number[] = [];
    await ptk.subscribe('orders', () => void charges.push(20));
    await ptk.publish('orders', { key: 'a', text: 'a' });
    await ptk.settled();
    expect(charges.length).toBe(1);
  };
  await expect(underFaults(scenario)).rejects.toMatchObject({
    seed: 1,
    message: expect.stringMatching(
      /fails at seed 1 \(.*restart: 1\); run it alone with \{ seeds: \[1\] \}/,
    ),
    cause: { name: 'AssertionError', actual: 2 },
  });
});

test('a correct handler passes', () =>
  underFaults(correctScenarios['an effect under its idempotency key'], { seeds: 2 }));

test('it stops at the first seed that fails, and runs a list of seeds as given', async () => {
  const ran: number[] = [];
  const scenario: Scenario = (_, { seed }) => expect(ran.push(seed) && seed).not.toBe(2);
  await expect(underFaults(scenario, { seeds: 3 })).rejects.toThrow('fails at seed 2 (no faults)');
  await underFaults(scenario, { seeds: [7] });
  expect(ran).toEqual([1, 2, 7]);
});

test.each([
  [{ seeds: 0 }, 'seeds is 0; it must be a whole number from 1 to 100000'],
  [{ seeds: [] }, 'one or more seeds'],
  [{ seed: 7 }, 'write seeds: [7]'],
])('%j is refused', (options, text) =>
  expect(underFaults(() => {}, options as never)).rejects.toThrow(text),
);

test('a handler of receive that is not idempotent fails too', async () => {
  const scenario: Scenario = async (ptk) => {
    const charges: number[] = [];
    await ptk.receive('billing', () => void charges.push(20), { topic: 'orders' });
    await ptk.publish('orders', { key: 'a', text: 'a' });
    await ptk.settled();
    expect(charges.length).toBe(1);
  };
  await expect(underFaults(scenario, { seeds: 1 })).rejects.toMatchObject({
    seed: 1,
    cause: { actual: 2 },
  });
});
