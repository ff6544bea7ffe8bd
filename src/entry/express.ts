export {
  type HttpRequest,
  type HttpResponse,
  type IdempotencyKeyParts,
  idempotencyKey,
  type Middleware,
} from '../express/express.ts';
