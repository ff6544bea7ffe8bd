import type { Cloud } from './cloud.ts';
import type { Values } from './values.ts';

/**
 * Manages a working counterpart, such as an emulator topic, of a resource that the provider
 * records. An error thrown by a hook fails the apply. Attributes that a hook returns, such as
 * `{ service_config: [{ uri }] }`, become known values of the resource.
 */
export type Hook = {
  create?(values: Values, cloud: Cloud): Promise<Values | undefined>;
  /** Whether the resource still exists. If not, Terraform plans to create it again. */
  isThere?(values: Values, cloud: Cloud): Promise<boolean>;
  update?(values: Values, before: Values, cloud: Cloud): Promise<Values | undefined>;
  delete?(values: Values, cloud: Cloud): Promise<void>;
};

/** Hooks by resource type, such as `google_pubsub_topic`. */
export type Hooks = Readonly<Record<string, Hook>>;
