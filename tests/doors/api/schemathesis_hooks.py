"""What schemathesis needs to know about Holdfast. openapi.sh loads this module.

Random names would only ever get a 404, so valid requests are redirected to objects that exist. Response schemas are
closed, so that a field which the document lacks is a failure.
"""

import json
import os
import re
import urllib.request

import schemathesis

# JSON Schema cannot state these rules. Any other 400 for a request that the document allows is a failure.
UNSTATED_RULES = [
    # Its lengths count characters, not bytes, and it has none for the names in a map.
    r"has \d+ bytes but (may have at most|must have)",
    r"has a (name|string) of \d+ bytes",
    r"NUL byte in object key",
    # Strings with a syntax of their own.
    r"^(filter|where|cron|zone|retry_steps|retry|pattern|cursor|url|content_type|reject_on|feature)$",
    r"retry\.steps must be",  # A publish names the subscriber as the element.
    # Relations between values, and between query parameters.
    r"a transaction can change a message only once",
    r"must be later than from|exceed the total|grant it with the scope \*",
    r"delete_unused_after must be at least|retention must be from|unique_label must name",
    # What the cluster or the queue allows at the moment.
    r"^node \d+ |no member can take over|^(dead_letter|on_expire|on_full|target|redrive|epoch|sequence)$",
    r"max_delay|deliver_at must be from 0|ReceiptMalformed|retain_acked|another token has this hash",
    r"^(timeout|push_version)$",
    r"^(until|expires_at) is in the past",
    r"the queue must be a consumer group of the topic",
]
QUERY_RULES = r"cannot be combined|by id or by key|reschedule requires|attribute .* is given twice|it requires bundle"
QUERY_RULES += r"|^checkpoint .* only to an extend by more than 0|^pause_group .* only to a release with a delay"
BOUND = r"must be \d+ to \d+|is longer than the maximum|must be from|must be an integer from"

# These would remove the seeded objects, or stream without end. They get names with a prefix.
PREFIXES = {
    "/v1/queue-create": ("queue", "created-"),
    "/v1/queue-delete": ("queue", "created-"),
    "/v1/topic-delete": ("topic", "created-"),
    "/v1/user-remove": ("user", "created-"),
    "/v1/subscribe": ("queue", "absent-"),
}
OWN_QUEUE = {"/v1/queue-set", "/v1/pause", "/v1/queue-purge", "/v1/recur-set", "/v1/recur-list"}
OWN_QUEUE |= {"/v1/push-set", "/v1/push-control", "/v1/push-list"}


def call(operation, **fields):
    with urllib.request.urlopen(f"{os.environ['URL']}/v1/{operation}", json.dumps(fields).encode(), 60) as response:
        return json.load(response)


def seed():
    """Something in every list that a response can have."""
    for queue in ("seeded-dead", "seeded-own"):
        call("queue-create", queue=queue, labels={"a": "b"})
    call(
        "queue-create",
        queue="seeded",
        attributes={"dead_letter": "seeded-dead", "max_delay": "3650d", "retain_acked": "1h"},
    )
    call("topic-create", topic="seeded")
    call("topic-subscribe", topic="seeded", queue="seeded")
    call("user-set", user="seeded")
    call("push-set", queue="seeded-own", attributes={"url": "http://app.test/"})  # no gateway may reach it
    entry = {"body_base64": "/w==", "tag_base64": "/w==", "keys": ["k"], "attributes": {"b": {"base64": "/w=="}}}
    call("send", queue="seeded", entries=[entry] * 200 + [entry | {"delay": "1h"}])
    call("recur-set", queue="seeded-own", key="k", every="1h", template=entry | {"retry_policy": {"max": "1m"}})
    call("settle", queue="seeded", kind="reject", entries=[{"receipt": receipt(), "reason": "seeded"}])
    call("redrive-start", queue="seeded-dead")
    call("bundle-open", queue="seeded", bundle="seeded")
    call("send", queue="seeded", entries=[entry | {"delay": "1h", "bundle": "seeded"}])
    call("queue-create", queue="seeded-frozen")
    call("topic-create", topic="seeded-frozen")
    call("send", queue="seeded-frozen", entries=[entry])
    call("freeze", queue="seeded-frozen")
    call("freeze", topic="seeded-frozen")


def receipt():
    call("send", queue="seeded", entries=[{"body": "x"}])
    return call("receive", queues=["seeded"], lease="1h", wait="20s")["messages"][0]["receipt"]


@schemathesis.hook
def before_load_schema(context, document):
    schemas = document["components"]["schemas"]
    for schema in schemas.values():
        for part in schema.pop("allOf", []):
            part = schemas[part["$ref"].split("/")[-1]] if "$ref" in part else part
            schema.setdefault("properties", {}).update(part["properties"])
            schema.setdefault("required", []).extend(part.get("required", []))
        if "properties" in schema:
            schema["additionalProperties"] = False
    seed()


def redirect(path, fields):
    if path in PREFIXES:
        name, prefix = PREFIXES[path]
        fields[name] = prefix + fields[name][:50]
    elif path == "/v1/policy-set":
        fields["pattern"] = (fields["pattern"] if len(fields["pattern"]) < 150 else "x") + ",!seeded*"
    elif path in ("/v1/freeze", "/v1/frozen-export"):  # The other operations must not find theirs frozen.
        fields.update({name: "seeded-frozen" for name in ("queue", "topic") if fields.get(name)})
    else:
        queue = "seeded-own" if path in OWN_QUEUE else "seeded"
        names = {"queue": queue, "queues": [queue], "topic": "seeded", "user": "seeded", "bundle": "seeded"}
        fields.update({name: value for name, value in names.items() if fields.get(name)})
        if fields.get("wait"):  # let it find a message at once
            fields.pop("filter", None)
            call("send", queue="seeded", entries=[{"body": "x"}])
        if fields.get("receipt") is not None:
            fields["receipt"] = receipt()
        for part in filter(None, [*(fields.get("entries") or []), *(fields.get("items") or []), fields.get("settle")]):
            redirect(path, part)


@schemathesis.hook
def before_call(context, case, kwargs):
    # The request line and the headers share a buffer of 16 KiB, and each parameter takes 64 bytes of it.
    for name, value in case.query.items():
        if isinstance(value, list) and len(value) > 65:
            case.query[name] = value[:65]
    if case.meta.generation.mode.is_positive:
        for part in (case.body, case.path_parameters, case.query):
            if part and hasattr(part, "update"):
                redirect(case.operation.path, part)


def has_string_amount(value):
    """Is there a duration or size like "5m", whose bounds no pattern can state?"""
    return re.search(r'"(0|[0-9.dhms]+[dhms]|[0-9.]+ ?[A-Za-z]{1,3})"', json.dumps(value, default=str)) is not None


@schemathesis.check
def accepts_valid_requests(context, response, case):
    if response.status_code != 400 or not case.meta.generation.mode.is_positive:
        return
    error = response.json()
    if "message_state" in error:
        return
    rules = UNSTATED_RULES + [QUERY_RULES] * ("{" in case.operation.path)
    rules += [BOUND] * has_string_amount([case.body, dict(case.query)])
    texts = (error["status"], error.get("element", ""), error["message"])
    assert any(re.search(rule, text) for rule in rules for text in texts), "a valid request was rejected"


@schemathesis.check
def is_too_large_only_if_long(context, response, case):
    """openapi.sh counts these two statuses as rejections, but they must not stand in for a 400."""
    url = response.request.url
    if response.status_code == 414:
        assert len(url) + 64 * url.count("&") > 8192, "a short URL was rejected as too long"
    if response.status_code == 413:
        size = len(url) + len(response.request.body or b"")
        assert size > 4096, "a request was rejected as too large, although it is below the limit of a checkpoint"
