import { setTimeout as pause } from 'node:timers/promises';
import { withAttempts } from './attempts.ts';
import {
  judge,
  type Message,
  maxLatenessMs,
  messages,
  type Sent,
  seconds,
} from './decide-messages.ts';
import { names } from './decide-project.ts';
import type { Deployment, Inputs } from './deployment.ts';
import { diagnose } from './doctor.ts';
import type { Project } from './project.ts';
import type { Note, Step } from './steps.ts';
import { trafficOf } from './traffic.ts';

export type ChecksParts = {
  readonly repository: string;
  readonly shell: NodeJS.ProcessEnv;
  readonly project: Project;
  readonly deployment: Deployment;
  readonly inputs: Omit<Inputs, 'timeout_seconds'>;
  /** The longest wait for messages. */
  readonly waitMs: number;
  /** The pause before each repeated attempt. */
  readonly pauseMs: number;
  readonly signal: AbortSignal;
};

const timeoutSeconds = { first: 120, lowered: 30 };

function failOn(problems: readonly string[]): void {
  if (problems.length > 0) throw new Error(problems.join('\n'));
}

/** The steps that deploy the toolkit and check it. */
export function checksOf(parts: ChecksParts): readonly Step[] {
  const { repository, shell, project, deployment, inputs, waitMs, pauseMs, signal } = parts;
  const deliver = trafficOf(project, `run-${inputs.run}`, waitMs, signal);
  /** Later checks include these messages, and so notice a duplicate that arrives late. */
  const verified: Sent[] = [];

  /** A new API, account or grant takes time to propagate, and Google has many errors for that. */
  const apply = (timeout_seconds: number, note: Note) =>
    withAttempts({ maxCount: 3, pauseMs, signal, note }, () =>
      deployment.apply({ ...inputs, timeout_seconds }, signal),
    );

  async function secondPlan() {
    const changes = await deployment.changes(signal);
    if (changes !== undefined) throw new Error(`The plan is not empty:\n${changes}`);
  }

  /** New grants take minutes to work, so these messages may be late. */
  async function firstDelivery() {
    await deliver(messages.first);
    await deliver(messages.firstDelayed);
  }

  async function doctor(note: Note) {
    const outputs = await deployment.outputs(signal);
    const { folder } = deployment;
    const attempt = () =>
      diagnose({ repository, projectId: inputs.project_id, folder, outputs, shell, signal });
    let diagnosis = await attempt();
    // The last call of a Cloud Scheduler job may have come before the job's grant worked.
    if (diagnosis.findings.length > 0) {
      note(`A second attempt was needed. The first found:\n${diagnosis.findings.join('\n')}`);
      await pause(pauseMs, undefined, { signal });
      diagnosis = await attempt();
    }
    for (const line of diagnosis.notChecked) note(`Not checked: ${line}`);
    failOn(diagnosis.findings);
  }

  async function verify(list: readonly Message[], note: Note) {
    const { sent, calls } = await deliver(list);
    const { violations, latenessMs } = judge(sent, calls, maxLatenessMs);
    note(`Messages published: ${sent.length}. Highest lateness: ${seconds(latenessMs)}.`);
    failOn([...violations, ...judge(verified, calls, maxLatenessMs).violations]);
    verified.push(...sent);
  }

  async function lowerTimeout(note: Note) {
    await apply(timeoutSeconds.lowered, note);
    const { environment } = JSON.parse(await deployment.outputs(signal));
    const timeoutMs = Number(environment.value[names.route].SINK_TIMEOUT_MS);
    if (timeoutMs !== timeoutSeconds.lowered * 1_000)
      throw new Error(`The route's timeout is ${seconds(timeoutMs)} after the apply.`);
    await verify(messages.afterChange, note);
  }

  return [
    { name: 'init', run: () => deployment.init(signal) },
    { name: 'prepare', needs: 'init', run: project.prepare },
    { name: 'apply', needs: 'prepare', run: (note) => apply(timeoutSeconds.first, note) },
    { name: 'second plan', needs: 'apply', run: secondPlan },
    { name: 'first delivery', needs: 'apply', run: firstDelivery },
    { name: 'doctor', needs: 'apply', run: doctor },
    { name: 'route', needs: 'first delivery', run: (note) => verify(messages.route, note) },
    { name: 'handler', needs: 'first delivery', run: (note) => verify(messages.handler, note) },
    { name: 'lower timeout', needs: 'first delivery', run: lowerTimeout },
  ];
}
