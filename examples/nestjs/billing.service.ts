import type { BeforeApplicationShutdown, OnApplicationBootstrap } from '@nestjs/common';
import { Injectable } from '@nestjs/common';
import type { PoolClient } from 'pg';
import type { Delivered, Subscribed, TransactionContext } from 'pubsub-toolkit';
import { toTypeOrm } from 'pubsub-toolkit/postgres';
import { DataSource } from 'typeorm';
import { Invoice } from './entities';
import { Messaging, type OrderPlaced } from './messaging';

@Injectable()
export class BillingService implements OnApplicationBootstrap, BeforeApplicationShutdown {
  private subscription?: Subscribed;

  constructor(
    private readonly messaging: Messaging,
    private readonly dataSource: DataSource,
  ) {}

  async onApplicationBootstrap() {
    this.subscription = await this.messaging.orders.subscribe(
      'billing',
      (message, context) => this.bill(message, context),
      { transaction: true },
    );
  }

  async bill({ value }: Delivered<OrderPlaced>, { transaction }: TransactionContext<PoolClient>) {
    const manager = toTypeOrm(transaction, this.dataSource);
    await manager.save(Invoice, { orderId: value.id, cents: value.cents });
  }

  async beforeApplicationShutdown() {
    await this.subscription?.close();
  }
}
