import type { OnApplicationShutdown } from '@nestjs/common';
import { Pool, type PoolClient } from 'pg';
import { connect, type Toolkit } from 'pubsub-toolkit';
import { type PostgresTopic, postgres } from 'pubsub-toolkit/postgres';
import { z } from 'zod';

const orderPlaced = z.object({ id: z.string(), cents: z.int() });
export type OrderPlaced = z.infer<typeof orderPlaced>;

export class Messaging implements OnApplicationShutdown {
  readonly orders: PostgresTopic<OrderPlaced>;

  constructor(
    readonly ptk: Toolkit<PoolClient>,
    private readonly pool: Pool,
  ) {
    this.orders = ptk.topic('orders', { schema: orderPlaced, key: ({ id }) => id });
  }

  static async open() {
    const connectionString = process.env.DATABASE_URL;
    const pool = new Pool({ connectionString, max: 5 });
    return new Messaging(await connect({ database: postgres(pool) }), pool);
  }

  async onApplicationShutdown() {
    await this.ptk.close();
    await this.pool.end();
  }
}
