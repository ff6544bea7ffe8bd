import { invalidArgument, notFound } from '../core/grpc.ts';
import { type Paging, pageByName } from '../core/paging.ts';
import type { Time } from '../core/time.ts';
import { parseQueue, parseTask } from './names.ts';
import { createTask, type TaskRequest } from './new-task.ts';

import type { Queues } from './queues.ts';
import { taskMessage, type View } from './task.ts';

type Named = { readonly name: string };
type Viewed = { readonly responseView: View };

const maxSize = 1000;

/** The task handlers of CloudTasks, keyed by RPC name. */
export function createTaskMethods(queues: Queues, newId: () => string, time: Time) {
  const find = (name: string, gone?: typeof notFound) => {
    const { queue, id } = parseTask(name);
    const owner = queues.find(queue);
    return { owner, task: owner.find(id, gone) };
  };
  return {
    CreateTask({
      parent,
      task: request,
      responseView,
    }: { parent: string; task: TaskRequest | null } & Viewed) {
      const queueName = parseQueue(parent);
      if (!request) throw invalidArgument('CreateTaskRequest.task is missing.');
      const id = request.name === '' ? newId() : parseTask(request.name).id;
      if (request.name !== '' && parseTask(request.name).queue !== parent) {
        throw invalidArgument(
          `The queue name from request ("${parent}") must be the same as the queue name in the named task ("${request.name}").`,
        );
      }
      const queue = queues.findForTask(parent);
      const task = createTask(
        request,
        id,
        queueName,
        queue.settings().appEngineRoutingOverride,
        time.nowMs(),
      );
      queue.checkFree(id);
      const message = taskMessage(task, responseView);
      queue.add(task);
      return message;
    },
    GetTask: ({ name, responseView }: Named & Viewed) => taskMessage(find(name).task, responseView),
    ListTasks({ parent, responseView, ...paging }: { parent: string } & Viewed & Paging) {
      const all = queues.find(parent).tasks();
      const { items, nextPageToken } = pageByName(all, ({ name }) => name, paging, { maxSize });
      return { tasks: items.map((task) => taskMessage(task, responseView)), nextPageToken };
    },
    DeleteTask({ name }: Named) {
      const { owner, task } = find(name, notFound);
      owner.remove(task);
      return {};
    },
    RunTask({ name, responseView }: Named & Viewed) {
      const { owner, task } = find(name, notFound);
      owner.run(task);
      return taskMessage(task, responseView);
    },
  };
}
