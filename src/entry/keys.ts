export {
  attributeKey,
  cloudEventFingerprint,
  cloudEventKey,
  dataFingerprint,
  keyFingerprint,
  /** @deprecated An inner part, kept for programs that import it. */ keyOfSetting,
  messageFingerprint,
  messageIdKey,
  payloadFingerprint,
  payloadKey,
  /** @deprecated An inner part, kept for programs that import it. */ readingOfSettings,
} from '../shared/keys/keys.ts';
