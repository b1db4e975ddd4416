# mypy: allow-subclassing-any, allow-untyped-decorators, disable-error-code="import-not-found,import-untyped"
"""`celery holdfast schedule`, which turns `beat_schedule` into recurring rules."""

import sys
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, timedelta
from inspect import getattr_static
from typing import Any

import click
from celery import Task, signals
from celery.backends.base import DisabledBackend
from celery.beat import BeatLazyFunc
from celery.schedules import crontab, maybe_schedule, schedule
from kombu import Producer
from kombu.exceptions import KombuError
from kombu.utils import json

from .._calls import create_if_missing
from .._error import HoldfastError
from .._outgoing import Outgoing
from .._plan import blocking
from ._envelope import RECURRING, Envelope
from ._names import escape, shorten
from ._transport import TASK_QUEUE, Channel, Transport

LOCKING_PACKAGES = {"celery_once", "celery_singleton"}


@dataclass
class Rule:
    queue: str
    key: str
    message: Outgoing
    times: dict[str, Any]


class Recorder(Channel):
    """Keeps a task instead of sending it, so that Celery itself routes and serializes it."""

    tasks: list[Envelope]

    def queue_declare(self, queue: str | None = None, passive: bool = False, **options: Any) -> Any:
        self.describe(queue or "", options)
        return queue, 0, 0

    def queue_bind(self, queue: str, exchange: str | None = None, routing_key: str = "", **_: Any) -> None:
        pass

    def basic_publish(self, message: Envelope, exchange: str, routing_key: str, **_: Any) -> None:
        if "task" in message["headers"]:  # not its event
            self._inplace_augment_message(message, exchange, routing_key)
            self.tasks.append(message)


def _times(app: Any, when: Any) -> dict[str, Any]:
    when = maybe_schedule(when, app=app)
    if type(when) is schedule:
        if when.relative or when.run_every < timedelta(seconds=1):
            raise ValueError("an interval must be at least one second, and not relative")
        return {"every": when.run_every}
    if type(when) is not crontab or when.nowfun:
        raise ValueError("only intervals and crontabs without nowfun can be converted")
    fields = (
        (when.minute, 60),
        (when.hour, 24),
        (when.day_of_month, 31),
        (when.month_of_year, 12),
        (when.day_of_week, 7),
    )
    cron = ["*" if len(values) == size else ",".join(map(str, sorted(values))) for values, size in fields]
    if "*" not in (cron[2], cron[4]):
        raise ValueError("it restricts both the day of the month and the weekday")
    zone = "UTC" if app.timezone is UTC else getattr(app.timezone, "key", None)
    if zone is None:
        raise ValueError("a crontab needs the setting timezone, such as Europe/Berlin")
    return {"cron": " ".join(cron), "zone": zone}


def _send(task: Any, args: object, kwargs: object, options: dict[str, Any], dry_run: bool) -> None:
    """An override of `apply_async` may choose the route or add headers. A dry run avoids its other effects."""
    if LOCKING_PACKAGES & {kind.__module__.partition(".")[0] for kind in type(task).__mro__}:
        raise ValueError("its task takes a lock when it is sent, which a rule cannot do")
    if getattr_static(task, "apply_async") is not getattr_static(Task, "apply_async"):
        click.echo(
            f"Warning: {task.name} overrides apply_async. That runs once when its rule is set, "
            "not at each firing and not in a dry run. If it takes a lock, keep the entry in beat.",
            err=True,
        )
        if dry_run:
            task.app.send_task(task.name, args, kwargs, **{**task._get_exec_options(), **options})
            return
    task.apply_async(args, kwargs, **options)


def _rule(app: Any, recorder: Recorder, key: str, entry: dict[str, Any], dry_run: bool) -> Rule:
    if "task" not in entry or "schedule" not in entry:
        raise ValueError("it needs a task and a schedule")
    times = _times(app, entry["schedule"])
    args, kwargs, options = entry.get("args") or (), entry.get("kwargs") or {}, dict(entry.get("options") or {})
    if any(isinstance(value, BeatLazyFunc) for value in (*args, *kwargs.values())):
        raise ValueError("its arguments are computed")
    if entry.get("relative") or options.get("countdown") or options.get("eta"):
        raise ValueError("relative, countdown and eta cannot be converted")
    task = app.tasks.get(entry["task"])
    expires = options.get("expires", task and task.expires)
    options["headers"] = {**options.get("headers", {}), "celery_beat_task": True}
    options.update(producer=Producer(recorder), task_id="recurring")
    recorder.tasks = []
    if task:
        _send(task, args, kwargs, options, dry_run)
    else:
        app.send_task(entry["task"], args, kwargs, **options)
    if [one["headers"]["task"] for one in recorder.tasks] != [entry["task"]]:
        raise ValueError("sending it does not produce exactly one message of its task")
    [envelope] = recorder.tasks
    route = envelope["properties"]["delivery_info"]
    if route["exchange"]:
        raise ValueError(f"it is routed through the exchange {route['exchange']}, but a rule belongs to one queue")
    # Remove what differs between runs, so that an unchanged entry gives an identical rule.
    envelope["headers"]["origin"] = "holdfast"
    envelope["properties"].update(reply_to="")
    envelope[RECURRING] = {"expires": None}
    if isinstance(expires, int | float):
        envelope[RECURRING]["expires"], envelope["headers"]["expires"] = expires, None
        envelope["properties"].pop("expiration", None)
    send_options = recorder.send_options(envelope)
    send_options["key"] = None
    message = Outgoing(json.dumps(envelope, sort_keys=True), **send_options)
    return Rule(recorder.broker.queue(route["routing_key"]), key, message, times)


def _entries(app: Any) -> dict[str, Any]:
    """Like beat, this adds the daily removal of results if the backend cannot expire them."""
    entries = dict(app.conf.beat_schedule)
    if app.conf.result_expires and not (app.backend.supports_autoexpire or isinstance(app.backend, DisabledBackend)):
        cleanup = {"task": "celery.backend_cleanup", "schedule": crontab("0", "4"), "options": {"expires": 12 * 3600}}
        entries.setdefault("celery.backend_cleanup", cleanup)
    return entries


def _existing(channel: Channel, owner: str) -> Iterator[tuple[str, str]]:
    for info in channel.task_queues():
        after, more = None, True
        while more:
            page = channel.holdfast.ops.recur_list(queue=info.name, after=after)
            yield from ((info.name, rule.key) for rule in page.recurs if rule.key.startswith(owner))
            after, more = page.recurs[-1].key if page.recurs else None, page.more


def _synchronize(app: Any, recorder: Recorder, dry_run: bool) -> None:
    owner = f"beat:{shorten(escape(app.main or ''), 48)}/"
    rules, problems = [], []
    for name, entry in _entries(app).items():
        try:
            rules.append(_rule(app, recorder, shorten(owner + name), entry, dry_run))
        except (KombuError, TypeError, ValueError) as error:
            problems.append(f"  {name}: {error}")
    if problems:
        raise click.ClickException(
            "\n".join(["nothing was changed, because these entries cannot be converted:", *problems])
        )
    obsolete = set(_existing(recorder, owner)) - {(rule.queue, rule.key) for rule in rules}
    for rule in rules:
        if not dry_run:
            queue = recorder.holdfast.queue(rule.queue)
            blocking(create_if_missing)(queue, TASK_QUEUE)
            queue.recur(rule.message, key=rule.key, catch_up="one", **rule.times)
        times = ", ".join(f"{name} {value}" for name, value in rule.times.items())
        click.echo(f"{'would set' if dry_run else 'set'} {rule.key} in {rule.queue}: {times}")
    for name, key in sorted(obsolete):
        if not dry_run:
            recorder.holdfast.queue(name).remove_recurring(key=key)
        click.echo(f"{'would remove' if dry_run else 'removed'} {key} from {name}")


def _warn_of_schedulers(app: Any) -> None:
    """Beat's scheduler can also be chosen on its command line, which only an imported package hints at."""
    others = [name for name in ("django_celery_beat", "redbeat", "sqlalchemy_celery_beat") if name in sys.modules]
    if app.conf.get("redbeat_redis_url"):
        others = ["redbeat"]
    if not str(app.conf.beat_scheduler).startswith("celery.beat"):
        others = [app.conf.beat_scheduler]
    for name in others:
        click.echo(
            f"Warning: the schedules of {name} are not converted, so keep beat running. Beat also sends the entries "
            "of beat_schedule, so each one that this command converts would run twice.",
            err=True,
        )


@click.group()
def holdfast() -> None:
    """Commands for the Holdfast broker."""


@holdfast.command("schedule")
@click.option("--dry-run", is_flag=True, help="Print the rules, and change nothing.")
@click.pass_context
def schedule_command(context: Any, dry_run: bool) -> None:
    """Make the cluster's recurring rules match beat_schedule."""
    app = context.obj.app
    app.loader.import_default_modules()
    app.finalize()
    app.conf.update(task_always_eager=False, task_protocol=2)
    _warn_of_schedulers(app)
    # No task is sent now. A real rule still needs the headers that receivers of before_task_publish add.
    for signal in signals.after_task_publish, signals.task_sent, *[signals.before_task_publish] * dry_run:
        signal.receivers.clear()
    with app.connection_for_write() as connection:
        if not isinstance(connection.transport, Transport):
            raise click.ClickException(f"the broker is {connection.as_uri()}, not a holdfast:// URL")
        try:
            connection.connect()
            with Recorder(connection.transport) as recorder:
                _synchronize(app, recorder, dry_run)
        except (HoldfastError, KombuError) as error:
            raise click.ClickException(str(error)) from error
