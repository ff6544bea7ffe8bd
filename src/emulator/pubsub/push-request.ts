import http from 'node:http';
import https from 'node:https';
import type { Identity } from '../core/oidc.ts';
import type { Time } from '../core/time.ts';
import type { Delivery } from './delivery.ts';
import { msOf } from './messages.ts';
import type { PushConfig, SubscriptionSettings } from './settings.ts';

/** Node's default agent may use a proxy, which cannot reach this machine's loopback address. */
const loopbackAgent = new http.Agent({ keepAlive: true, timeout: 5_000 });

type Headers = Readonly<Record<string, string>>;
type Content = { readonly headers: Headers; readonly body: string | Buffer };

export function createPushRequests(time: Time, identity: Identity) {
  /**
   * The open requests. With a Set, or an abort signal per request, V8 would keep finished requests
   * until a major collection.
   */
  const open: http.ClientRequest[] = [];
  let isStopped = false;
  const send = (endpoint: string, { headers, body }: Content) => {
    const request = (endpoint.startsWith('https:') ? https : http).request(endpoint, {
      method: 'POST',
      ...(endpoint.startsWith('http://127.0.0.1:') && { agent: loopbackAgent }),
      headers,
    });
    open.push(request);
    return request.once('close', () => open.splice(open.indexOf(request), 1)).end(body);
  };
  return {
    /**
     * Pushes a message, and returns the HTTP status; 0 if no response came before the ack deadline.
     * A 102 counts as the response, which `fetch` would hide.
     */
    async post(delivery: Delivery, settings: SubscriptionSettings): Promise<number> {
      const { pushConfig, ackDeadlineSeconds } = settings;
      if (!pushConfig) return 0;
      const untilMs = time.nowMs() + ackDeadlineSeconds * 1_000;
      const { headers, body } = pushConfig.noWrapper
        ? unwrapped(delivery, settings)
        : wrapped(delivery, settings);
      const signed = { ...headers, ...(await authorization(pushConfig, identity)) };
      if (isStopped || time.nowMs() >= untilMs) return 0;
      const request = send(pushConfig.pushEndpoint, { headers: signed, body });
      return statusOf(request).finally(time.at(untilMs, () => request.destroy()));
    },
    /** Aborts the open requests, and sends no more. */
    stop(): void {
      isStopped = true;
      for (const request of open) request.destroy();
    },
  };
}

function statusOf(request: http.ClientRequest): Promise<number> {
  return new Promise((resolve) => {
    request.on('information', ({ statusCode }) => {
      if (statusCode === 102) resolve(statusCode);
    });
    request.on('response', (response) => {
      response.resume();
      resolve(response.statusCode ?? 0);
    });
    request.on('error', () => resolve(0));
  });
}

async function authorization(
  { oidcToken, pushEndpoint }: PushConfig,
  identity: Identity,
): Promise<Headers> {
  if (!oidcToken) return {};
  const { serviceAccountEmail: email, audience } = oidcToken;
  return {
    authorization: `Bearer ${await identity.token({ email, audience: audience || pushEndpoint })}`,
  };
}

const publishTimeOf = ({ message }: Delivery) => new Date(msOf(message.publishTime)).toISOString();

/**
 * Builds the JSON envelope. Like the service, it has the id and publish time in both camelCase and
 * snake_case.
 */
function wrapped(delivery: Delivery, { name }: SubscriptionSettings): Content {
  const { message, deliveryAttempt } = delivery;
  const { messageId, attributes, data, orderingKey } = message;
  const publishTime = publishTimeOf(delivery);
  const envelope = {
    message: {
      attributes,
      data: data.toString('base64'),
      messageId,
      message_id: messageId,
      publishTime,
      publish_time: publishTime,
      ...(orderingKey !== '' && { orderingKey }),
    },
    subscription: name,
    ...(deliveryAttempt > 0 && { deliveryAttempt }),
  };
  return { headers: { 'content-type': 'application/json' }, body: JSON.stringify(envelope) };
}

/**
 * Builds an unwrapped push: the body is the message data. With `writeMetadata`, the attributes and
 * metadata go into headers.
 */
function unwrapped(delivery: Delivery, { name, pushConfig }: SubscriptionSettings): Content {
  const { message, deliveryAttempt } = delivery;
  if (!pushConfig?.noWrapper?.writeMetadata) return { headers: {}, body: message.data };
  const headers = {
    ...Object.fromEntries(
      Object.entries(message.attributes).filter(([key, value]) => isHeader(key, value)),
    ),
    'x-goog-pubsub-subscription-name': name,
    'x-goog-pubsub-message-id': message.messageId,
    'x-goog-pubsub-publish-time': publishTimeOf(delivery),
    ...(message.orderingKey !== '' &&
      isHeader('key', message.orderingKey) && {
        'x-goog-pubsub-ordering-key': message.orderingKey,
      }),
    ...(deliveryAttempt > 0 && { 'x-goog-pubsub-delivery-attempt': String(deliveryAttempt) }),
  };
  return { headers, body: message.data };
}

/** Whether an attribute is a valid HTTP header. Other attributes are left out of the push. */
function isHeader(name: string, value: string): boolean {
  try {
    http.validateHeaderName(name);
    http.validateHeaderValue(name, value);
    return true;
  } catch {
    return false;
  }
}
