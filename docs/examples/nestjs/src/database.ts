import { type FileHandle, open, readFile } from "node:fs/promises";
import { Injectable, type OnApplicationShutdown, type OnModuleInit } from "@nestjs/common";

const FILE = "paid.txt";

/** A file that stands for your database. Like the connections of @nestjs/typeorm, it closes in the last hook. */
@Injectable()
export class Database implements OnModuleInit, OnApplicationShutdown {
  private file!: FileHandle;

  async onModuleInit(): Promise<void> {
    this.file = await open(FILE, "a");
  }

  async markPaid(order: number): Promise<void> {
    await this.file.appendFile(`${order}\n`);
  }

  async isPaid(order: number): Promise<boolean> {
    return (await readFile(FILE, "utf8")).split("\n").includes(String(order));
  }

  async onApplicationShutdown(): Promise<void> {
    await this.file.close();
  }
}
