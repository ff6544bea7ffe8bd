export {
  createPush,
  envelopeOf,
  messageOf,
  type PushAnswer,
  type PushParts,
  type PushRequest,
  type Unsaid,
} from '../shared/transports/push.ts';
