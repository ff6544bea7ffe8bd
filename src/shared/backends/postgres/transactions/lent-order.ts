import { createTransactionCalls } from '../../../outbox/transaction-calls.ts';
import { savepointCommandsOf } from '../decide.ts';
import type { RunStatement } from '../sql.ts';
import { answerLookup, type Lender } from './lender-lookup.ts';
import { createSavepoints, savepointPosition } from './savepoints.ts';

/** A statement of the user, which is sent by one of two functions. */
type UserStatement = {
  readonly text: string;
  send(onError: () => void): unknown;
  /** @param inTurn calls its argument once the statement may be sent */
  hold(onError: () => void, inTurn: (send: () => void) => void): unknown;
};

export type LentOrder = ReturnType<typeof createLentOrder>;

/**
 * Orders the toolkit's calls and the user's statements on a lent client, so that a call writes into
 * the savepoint in which it was made. A savepoint command waits for earlier calls, and later calls
 * and statements wait for that command.
 */
export function createLentOrder(run: RunStatement) {
  const queue = createTransactionCalls();
  const savepoints = createSavepoints();
  const { isRolledBack } = savepoints;
  /** Calls that a savepoint command may have overtaken on their way through an ORM. */
  const lateCalls: { readonly made: number; readonly arrived: number }[] = [];
  let heldCount = 0;

  const lender: Lender = async (made, ended) => {
    if (isRolledBack(made))
      throw new Error('the savepoint of this publish was rolled back, so nothing was published');
    const arrived = savepointPosition();
    if (arrived !== made) lateCalls.push({ made, arrived });
    return new Promise((resolve) => {
      void queue.run(() => {
        resolve(run);
        return ended;
      });
    });
  };

  /** The turn ends once the client has the statement, so that a timeout can still cancel it. */
  const inTurn = (send: () => void): void => {
    heldCount += 1;
    void queue.run(async () => {
      heldCount -= 1;
      send();
    });
  };

  return {
    calls: queue,
    /** @returns a function that tells whether a savepoint that is open now has been rolled back */
    watchRollback(): () => boolean {
      const position = savepointPosition();
      return () => isRolledBack(position);
    },
    add({ text, send, hold }: UserStatement): unknown {
      const commands = savepointCommandsOf(text);
      const onError = savepoints.add(commands);
      const mustWait = heldCount > 0 || (commands.length > 0 && !queue.isIdle());
      const result = mustWait ? hold(onError, inTurn) : send(onError);
      answerLookup(text, lender);
      return result;
    },
    /** @throws if a commit would lack a message that was published outside a rolled-back savepoint */
    checkLateCalls(): void {
      if (lateCalls.some(({ made, arrived }) => isRolledBack(made) !== isRolledBack(arrived)))
        throw new Error(
          'a savepoint has overtaken a publish through an adapter, and was rolled back with its message: await publish before you begin a savepoint or a nested transaction',
        );
    },
  };
}
