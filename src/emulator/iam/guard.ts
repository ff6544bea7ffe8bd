import type { EventEmitter } from 'node:events';
import type { StatusObject, UntypedServiceImplementation } from '@grpc/grpc-js';
import {
  type ProtoMethod,
  type Registry,
  RpcError,
  rpcNameOf,
  unimplemented,
  wireError,
} from '../core/grpc.ts';
import { methodRules } from '../core/methods.ts';
import { refusal } from '../firestore/listen-answers.ts';
import { type Authority, owner } from './authority.ts';

type Register = (server: Registry) => void;
type Call = EventEmitter & {
  readonly request: object;
  readonly authorization?: string | undefined;
  write(response: object): void;
};
type Answer = (error: Partial<StatusObject> | null, response?: object) => void;
type Handler = (call: Call, answer: Answer) => void;

/**
 * Wraps the registration of services so that every method first checks the account's IAM
 * permissions. Both gRPC and REST register their methods this way.
 */
export function guarded(register: Register, authority: Authority, account: string): Register {
  return (server) =>
    register({
      addService(definition, handlers) {
        const guards = Object.entries(definition).map(([name, method]) => [
          name,
          guard(method as ProtoMethod, handlers[name] as unknown as Handler, authority, account),
        ]);
        server.addService(definition, Object.fromEntries(guards) as UntypedServiceImplementation);
      },
    });
}

function guard(
  method: ProtoMethod,
  handle: Handler,
  authority: Authority,
  ofPort: string,
): Handler {
  const rpc = rpcNameOf(method);
  const rule = methodRules[rpc];
  const check = (caller: string, request: object) => {
    if (rule) authority.demand(caller, rpc, rule(request as never, authority));
    else if (caller !== owner) throw unimplemented(`${rpc} for accounts`);
  };
  const withHeldPermissions = (caller: string, { request }: Call, answer: Answer): Answer => {
    if (!rpc.endsWith('.TestIamPermissions')) return answer;
    return (error, response) => {
      if (error) return answer(error);
      const { resource, permissions } = { ...request, ...response } as {
        resource: string;
        permissions: string[];
      };
      answer(null, { permissions: authority.held(caller, resource, permissions) });
    };
  };
  return (call, answer) => {
    let caller: string;
    try {
      caller = authority.callerOf(ofPort, call.authorization);
      if (!method.requestStream) check(caller, call.request);
    } catch (error) {
      return answer(wireError(rpc, error));
    }
    if (method.requestStream) checkEach(call, (request) => check(caller, request));
    handle(call, withHeldPermissions(caller, call, answer));
  };
}

type StreamRequest = {
  readonly subscription?: string;
  readonly database?: string;
  readonly addTarget?: { readonly targetId: number };
};

/**
 * Checks the permissions for each request of a stream, before the handler sees the request. A
 * denial ends the call. In Firestore's `Listen`, a denial only removes the requested target,
 * because clients report that at once.
 */
function checkEach(call: Call, check: (request: object) => void): void {
  let named: object | undefined;
  const passes = (request: StreamRequest) => {
    // Only the first request of a stream has to name its resource.
    named ??= { subscription: request.subscription, database: request.database };
    try {
      check({ ...request, ...named });
      return true;
    } catch (error) {
      if (!(request.addTarget && error instanceof RpcError)) throw error;
      call.write(refusal(request.addTarget.targetId, error));
      return false;
    }
  };
  const emit = call.emit.bind(call);
  call.emit = (event, ...values) =>
    (event !== 'data' || passes(values[0] as StreamRequest)) && emit(event, ...values);
}
