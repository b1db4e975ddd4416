// A NestJS application that sends a job for each order, and runs a worker for as long as it is up.

import { Module } from "@nestjs/common";
import { NestFactory } from "@nestjs/core";
import { Database } from "./database.js";
import { Holdfast } from "./holdfast.js";
import { OrdersController } from "./orders.controller.js";
import { OrdersWorker } from "./orders.worker.js";

@Module({ controllers: [OrdersController], providers: [Database, Holdfast, OrdersWorker] })
class ShopModule {}

const app = await NestFactory.create(ShopModule);
app.enableShutdownHooks(); // without this, SIGTERM ends the process in the middle of its jobs
await app.listen(process.env.PORT ?? 3000, process.env.HOST ?? "127.0.0.1");
console.log(`listening on ${await app.getUrl()}`);
