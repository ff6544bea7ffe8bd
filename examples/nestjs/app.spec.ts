import type { INestApplication } from '@nestjs/common';
import { Test } from '@nestjs/testing';
import { manualTime } from 'pubsub-toolkit/emulator';
import { useEmulator } from 'pubsub-toolkit/testing';
import request from 'supertest';
import { DataSource } from 'typeorm';
import { AppModule } from './app.module';
import { BillingService } from './billing.service';
import { Invoice } from './entities';
import { Messaging } from './messaging';

if (!/_test($|\?)/.test(process.env.DATABASE_URL ?? ''))
  throw new Error('These tests empty tables. Set DATABASE_URL to a database that ends in _test.');

jest.setTimeout(120_000);
useEmulator({ beforeAll, afterEach, afterAll }, { time: manualTime() });
let app: INestApplication;

beforeEach(async () => {
  const module = await Test.createTestingModule({ imports: [AppModule] }).compile();
  app = module.createNestApplication();
  await app.listen(0, '127.0.0.1');
  await app.get(DataSource).query('TRUNCATE orders, invoices');
});
afterEach(() => app.close());

const countInvoices = () => app.get(DataSource).manager.count(Invoice);

async function placeOrder() {
  await request(app.getHttpServer()).post('/orders/17').send({ cents: 500 }).expect(201);
  await app.get(Messaging).ptk.settled();
}

test('an order that is placed twice gets one invoice', async () => {
  await placeOrder();
  await placeOrder();
  expect(await countInvoices()).toBe(1);
});

test('a failed attempt is rolled back, and its retry writes one invoice', async () => {
  const billing = app.get(BillingService);
  const bill = billing.bill.bind(billing);
  jest.spyOn(billing, 'bill').mockImplementationOnce(async (message, context) => {
    await bill(message, context);
    throw new Error('failed after the insert');
  });

  await placeOrder();
  expect(billing.bill).toHaveBeenCalledTimes(2);
  expect(await countInvoices()).toBe(1);
});
