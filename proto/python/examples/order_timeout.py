"""Cancel each order that is not paid in time. Stop the program with Ctrl-C."""

from datetime import timedelta

import holdfast_client as holdfast

timeouts = holdfast.Client().queue("order-timeouts")
orders: dict[str, str] = {}  # stands for your database


def place(order: str, time_to_pay: timedelta) -> None:
    orders[order] = "open"
    timeouts.send(json={"order": order}, delay=time_to_pay, key=order)


def pay(order: str) -> None:
    if orders[order] == "cancelled":
        print(f"{order} was paid too late", flush=True)
        return
    orders[order] = "paid"
    try:
        timeouts.cancel(key=order, include_ready=True)
    except (holdfast.MessageNotFound, holdfast.InFlight, holdfast.UnknownOutcome):
        pass  # if the timeout fires, its handler sees that the order is paid


def time_out(message: holdfast.Message) -> None:
    order = message.json()["order"]
    if orders.get(order) == "open":
        orders[order] = "cancelled"
        print(f"{order} was not paid in time", flush=True)


timeouts.ensure()
place("order-1", timedelta(minutes=30))
place("order-2", timedelta(minutes=30))
pay("order-1")
timeouts.reschedule(key="order-2", delay=timedelta(seconds=1))  # so that you need not wait for half an hour
timeouts.work(time_out)
