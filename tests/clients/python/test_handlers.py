"""The ways in which a Python handler can be wrong, or can end."""

import asyncio
from contextvars import ContextVar
from functools import partial

import holdfast_client as hf
import pytest
from conftest import stored_errors


def generator(message, extra=None):
    yield


async def async_generator(message):
    yield


class CallableGenerator:
    def __call__(self, message):
        yield


def test_generators_are_refused(jobs, drain):
    jobs.send("x")
    callable_object = CallableGenerator()
    for handler in generator, async_generator, partial(generator, extra=1), callable_object, partial(callable_object):
        with pytest.raises(TypeError, match="generator"):
            drain(handler)
    assert jobs.stats().received == 0


def test_a_result_whose_code_has_not_run_fails(holdfast, jobs, drain):
    async def forgets_to_await(message):
        return asyncio.sleep(0)

    handlers = {"generator": generator, "async generator": async_generator, "coroutine": forgets_to_await}
    jobs.send_batch(handlers)
    drain(lambda message: handlers[message.text()](message))
    errors = stored_errors(holdfast)
    assert errors.keys() == handlers.keys() and all(body.split()[-1] in text for body, text in errors.items())


def test_a_returned_verdict_counts(jobs, drain):
    results = {"retry": hf.Retry(3600), "later": hf.Later(3600), "reject": hf.Reject("no"), "class": hf.Reject}
    jobs.send_batch([*results, "other"])
    drain(lambda message: results.get(message.text(), ValueError()))
    stats = jobs.stats()
    assert (stats.scheduled, stats.parked, stats.acked_total) == (2, 2, 1)


def test_only_a_cause_wraps_a_verdict(jobs, drain):
    def handle(message):
        try:
            raise hf.Reject("no")
        except hf.Reject as reject:
            raise RuntimeError("cleanup failed") from reject if message.text() == "cause" else None

    jobs.send_batch(["cause", "no cause"])
    drain(handle)
    assert (jobs.stats().parked, jobs.stats().scheduled) == (1, 1)


def test_causes_survive_the_cut_of_a_long_error(holdfast, jobs, drain):
    def handle(message):
        error = ExceptionGroup("several", [KeyError("member")])
        error.__cause__ = OSError("out of paper")
        error.__cause__.__context__ = ValueError("x" * 5000)
        error.__cause__.__suppress_context__ = False
        error.exceptions[0].__context__ = ValueError("y" * 5000)
        raise error

    jobs.send("x")
    drain(handle)
    assert "out of paper" in stored_errors(holdfast)["x"] and "member" in stored_errors(holdfast)["x"]


def test_a_job_does_not_see_the_context_of_the_previous_one(jobs, drain):
    tenant, seen = ContextVar("tenant", default=None), []
    jobs.send_batch(["ann", "bob"])
    drain(lambda message: seen.append(tenant.get()) or tenant.set(message.text()))
    assert seen == [None, None]
