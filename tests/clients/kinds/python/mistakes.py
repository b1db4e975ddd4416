"""A type checker must report exactly the lines that are marked."""

from dataclasses import dataclass

import holdfast_client as holdfast

jobs = holdfast.Jobs()


@dataclass
class Product:
    name: str


@jobs.kind(queue="mail", tries=10, time_limit=60)
def send_invoice(order: int, to: str) -> int:
    return order + len(to)


@jobs.kind()
async def count_pages(file: str) -> int:
    return len(file)


@jobs.batch(size=10)
def index(batch: list[holdfast.BatchJob[Product]]) -> None:
    print(batch[0].args.name)


def use() -> None:
    size: int = send_invoice.send(order=17, to="ann").result() + count_pages.send("a").result()
    index.options(delay=size).send(Product("tea"))
    send_invoice.send(order="17", to="ann")  # wrong
    send_invoice.send(order=17)  # wrong
    send_invoice.options(key="a").send(17, "ann", copy=True)  # wrong
    send_invoice.options(dely=3)  # wrong
    send_invoice.job(17, None)  # wrong
    send_invoice(17, "ann")  # wrong
    count_pages.send("a").result().upper()  # wrong
    index.send("tea")  # wrong
    holdfast.send_invoice.send(17, "ann")  # wrong
