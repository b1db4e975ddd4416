import { Controller, Get, HttpCode, Param, ParseIntPipe, Post } from "@nestjs/common";
import { Database } from "./database.js";
import { Holdfast } from "./holdfast.js";

@Controller("orders")
export class OrdersController {
  constructor(
    private readonly holdfast: Holdfast,
    private readonly database: Database,
  ) {}

  @Post(":order")
  @HttpCode(202)
  async place(@Param("order", ParseIntPipe) order: number): Promise<void> {
    await this.holdfast.orders.sendJson({ order }, { dedupId: String(order) });
  }

  @Get(":order")
  async show(@Param("order", ParseIntPipe) order: number): Promise<{ paid: boolean }> {
    return { paid: await this.database.isPaid(order) };
  }
}
