"""The broker URL, and the names that kombu's queues, exchanges and keys have in the cluster."""

import hashlib
import re
from dataclasses import dataclass, replace
from functools import lru_cache
from urllib.parse import parse_qsl, unquote

from .._settings import ClientOptions

NAME_BYTES = 128
TAG_BYTES = 64
_URL = re.compile(r"holdfast://(?:(?P<login>.*)@)?(?P<hosts>[^/?]*)(?P<path>[^?]*)(?:\?(?P<query>.*))?", re.DOTALL)


def digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:24]


def shorten(text: str, limit: int = NAME_BYTES) -> str:
    """At most `limit` bytes. Different texts stay different."""
    if len(text.encode()) <= limit:
        return text
    end = "::" + digest(text)
    return text.encode()[: limit - len(end)].decode(errors="ignore") + end


@lru_cache(maxsize=1024)
def escape(text: str) -> str:
    """Percent-encoding with a colon, which names can contain."""
    return re.sub(r"[^A-Za-z0-9._-]", lambda match: "".join(f":{byte:02x}" for byte in match[0].encode()), text)


def tag(routing_key: str) -> str:
    """A filter cannot name the empty tag."""
    return shorten(escape(routing_key), TAG_BYTES) or ":"


def mask_login(url: str, mask: str) -> str:
    """Hide the password or the token. kombu's own function fails on a list of hosts."""
    return re.sub(r"(://[^:]*:).*@", lambda match: f"{match[1]}{mask}@", url, flags=re.DOTALL)


def without_login(url: str) -> str:
    return re.sub(r"://.*@", "://", url, count=1, flags=re.DOTALL)


def login(user: str | None, secret: str | None) -> ClientOptions:
    """A secret without a user is a token."""
    if user:
        return {"user": user, "password": secret or ""}
    return {"token": secret} if secret else {}


@dataclass(frozen=True)
class Broker:
    cluster: str | None
    prefix: str
    options: ClientOptions

    @classmethod
    def parse(cls, url: str) -> Broker:
        match = _URL.fullmatch(url)
        if match is None:
            raise ValueError("the broker URL must have the form holdfast://[USER:PASSWORD@]HOST:PORT,.../PREFIX")
        user, _, secret = map(unquote, (match["login"] or "").partition(":"))
        options = login(user, secret)
        for name, value in parse_qsl(match["query"] or "", keep_blank_values=True):
            if name != "tls" or value not in ("true", "false"):
                raise ValueError(f"the broker URL takes only tls=true or tls=false, not this value of {name!r}")
            options["tls"] = value == "true"
        prefix = unquote(match["path"]).strip("/")
        if not re.fullmatch(r"(\w[\w.:/-]{0,63})?", prefix, re.ASCII):
            raise ValueError(f"the prefix {prefix!r} must be a queue name of at most 64 characters")
        return cls(match["hosts"] or None, prefix and prefix + "/", options)

    @classmethod
    def merge(cls, urls: list[str]) -> Broker:
        """kombu's alternative URLs, which semicolons separate, name the nodes of one cluster."""
        brokers = list(map(cls.parse, urls))
        if any((other.prefix, other.options) != (brokers[0].prefix, brokers[0].options) for other in brokers):
            raise ValueError("the broker URLs differ in their login or prefix; use one, with commas between its nodes")
        return replace(brokers[0], cluster=",".join(filter(None, (other.cluster for other in brokers))) or None)

    def queue(self, name: str) -> str:
        return shorten(self.prefix + escape(name))

    def topics(self, exchange: str) -> str:
        """What the names of an exchange's topics begin with. A number follows."""
        return shorten(self.prefix + escape(exchange), NAME_BYTES - 8) + "/"

    def key(self, task_id: object) -> str:
        """Without a prefix, `revoke` searches other programs' queues too, and must not match their keys."""
        return shorten(str(task_id) if self.prefix else f"celery:{task_id}")
