import { defineContract, postgres15, postgresDriver } from '@prisma/orm-postgres/contract-builder';
import prisma from '@prisma/orm-postgres/runtime';
import type { PoolClient } from 'pg';
import type { Toolkit } from 'pubsub-toolkit';

export const contract = defineContract(
  { requiredCapabilities: [...postgres15, ...postgresDriver] },
  ({ field, model, type }) => ({
    models: {
      Order: model('Order', {
        fields: { id: field.column(type.String()).id() },
      }).sql({ table: 'orders' }),
      Invoice: model('Invoice', {
        fields: { order_id: field.column(type.String()).id() },
      }).sql({ table: 'invoices' }),
    },
  }),
);

// Each new client would verify the contract again, with queries of its own.
export const prismaIn = (transaction: PoolClient) =>
  prisma({ contract, pg: transaction, verifyContractSignature: false });

export const placeOrder = (ptk: Toolkit<PoolClient>, id: string) =>
  ptk.transaction(async (transaction) => {
    const db = prismaIn(transaction);
    await db.orm.public.Order.create({ id });
    await ptk.publish('orders', { key: id, json: { id } }, { transaction });
  });

export const billOrders = (ptk: Toolkit<PoolClient>) =>
  ptk.subscribe(
    'billing',
    async (message, { transaction }) => {
      const db = prismaIn(transaction);
      await db.orm.public.Invoice.create({ order_id: message.json().id });
    },
    { topic: 'orders', transaction: true },
  );
