import type { Stage } from './stage.ts';

export type Step = (stage: Stage) => unknown;

export const deliver =
  (...message: Parameters<Stage['deliver']>): Step =>
  (stage) =>
    stage.deliver(...message);
export const wait =
  (seconds: number): Step =>
  (stage) =>
    stage.advance(seconds * 1_000);
export const burst: Step = ({ send }) => [1, 2, 3, 4].map((number) => send(number));
export const addWorker: Step = (stage) => stage.addWorker();
export const kill: Step = (stage) => stage.killWorkers();
export const sweep: Step = (stage) => stage.sweep();

export const fail = () => Promise.reject(new Error('the handler has failed'));
export const once = (act: () => unknown) => (call: number) => (call === 1 ? act() : undefined);
export const hang = () => new Promise(() => {});
