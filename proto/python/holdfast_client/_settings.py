"""A client's options, completed from the environment."""

import os
import re
import socket
import ssl
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import TypedDict, cast

from ._hooks import Hooks
from ._values import Duration, seconds

DEFAULT_PORT = 7400


class ClientOptions(TypedDict, total=False):
    """The keyword arguments of `Client` and `AsyncClient`."""

    timeout: Duration
    """The time limit of each call, including its retries. Default: 10 s."""
    name: str
    """Identifies this client in the console and in logs. Default: host name and process id."""
    user: str
    """Default: HOLDFAST_USER."""
    password: str
    """Default: HOLDFAST_PASSWORD."""
    token: str
    """Default: HOLDFAST_TOKEN."""
    token_file: str | os.PathLike[str]
    """A file whose first line is the token. It is read at each login."""
    tls: ssl.SSLContext | bool
    """Default: by HOLDFAST_TLS, HOLDFAST_TLS_CA, HOLDFAST_TLS_CERT and HOLDFAST_TLS_KEY."""
    tls_server_name: str
    """The name in the nodes' certificates. Default: HOLDFAST_TLS_SERVER_NAME, or the host of each address."""
    hooks: Hooks
    """Run around sends and handlers; see `holdfast_client.otel`."""


@dataclass(frozen=True)
class Settings:
    addresses: list[str]
    explicit: bool
    """The program gave the addresses."""
    timeout: float
    name: str
    user: str
    password: str = field(repr=False)
    token: str = field(repr=False)
    token_file: Path | None
    tls: Callable[[], ssl.SSLContext] | None
    tls_server_name: str
    hooks: Hooks | None

    def redirection(self) -> Redirection | None:
        return redirections[-1] if redirections and not self.explicit else None

    def redirected(self, redirection: Redirection | None) -> Settings:
        return replace(self, addresses=[redirection.address], tls=None) if redirection else self

    def read_token(self) -> str:
        return self.token_file.read_text("utf-8-sig").partition("\n")[0].strip() if self.token_file else self.token

    def actor(self) -> str:
        return self.name or f"{socket.gethostname()[:50]}:{os.getpid()}"


@dataclass(eq=False)
class Redirection:
    """A test's node, which clients without an explicit address use instead of the environment's cluster."""

    address: str


redirections: list[Redirection] = []  # the last one applies


def split_address(address: str) -> tuple[str, int]:
    match = re.fullmatch(r"(?:\[([^\]]+)\]|([^:/\s\[\]]+))(?::([0-9]{1,5}))?", address)
    if not match or not 0 < int(match[3] or DEFAULT_PORT) < 65536:
        raise ValueError(f"{address!r} is not an address of the form HOST:PORT")
    return match[1] or match[2], int(match[3] or DEFAULT_PORT)


def _variable(name: str) -> str:
    return os.environ.get("HOLDFAST_" + name, "")


def _tls_context(choice: ssl.SSLContext | bool | None, server_name: str) -> Callable[[], ssl.SSLContext] | None:
    if hasattr(choice, "wrap_bio"):  # not isinstance, because gevent replaces the class
        return lambda: cast(ssl.SSLContext, choice)
    ca, certificate, key = _variable("TLS_CA"), _variable("TLS_CERT"), _variable("TLS_KEY")
    if choice is None:
        switched_on = _variable("TLS").strip().lower() not in ("", "0", "no", "false", "off")
        choice = bool(switched_on or ca or certificate or key or server_name)
    return _TlsFiles(ca, certificate, key).current if choice else None


class _TlsFiles:
    """Reads the files again when they change, and keeps their last contents if they are broken."""

    def __init__(self, *paths: str) -> None:
        self._paths = [path and os.path.abspath(path) for path in paths]
        self._loaded = self._versions()
        self._context = _load_tls(*paths)

    def _versions(self) -> list[int] | None:
        """None if a file is missing, or is a pipe, which cannot be read twice."""
        paths = list(filter(None, self._paths))
        return [os.stat(path).st_ctime_ns for path in paths] if all(map(os.path.isfile, paths)) else None

    def current(self) -> ssl.SSLContext:
        with suppress(OSError, ValueError):
            if (versions := self._versions()) and versions != self._loaded:
                self._context, self._loaded = _load_tls(*self._paths), versions
        return self._context


def _load_tls(ca: str, certificate: str, key: str) -> ssl.SSLContext:
    try:
        context = ssl.create_default_context(cafile=ca or None)
        # This flag is set by default, and rejects the CAs of clusters that were set up before release 0.4.0.
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        if certificate:
            context.load_cert_chain(certificate, key or None)
    except OSError as error:
        raise ValueError(f"cannot load {', '.join(filter(None, (ca, certificate, key)))}: {error}") from error
    return context


def resolve(cluster: str | Sequence[str] | None, options: ClientOptions) -> Settings:
    if unknown := options.keys() - ClientOptions.__optional_keys__:
        raise TypeError(f"unknown option: {', '.join(sorted(unknown))}")
    explicit = cluster is not None
    if cluster is None:
        cluster = _variable("CLUSTER") or f"127.0.0.1:{DEFAULT_PORT}"
    addresses = (cluster if isinstance(cluster, str) else ",".join(cluster)).replace(",", " ").split()
    if not addresses:
        raise ValueError("the cluster needs at least one address")
    for address in addresses:
        split_address(address)
    timeout = seconds(options.get("timeout", 10), "timeout")
    if not timeout > 0:
        raise ValueError("timeout must be positive")
    server_name = options.get("tls_server_name") or _variable("TLS_SERVER_NAME")
    token_file = options.get("token_file")
    # Credentials in the arguments take precedence over those of the other kind in the environment.
    token = options.get("token") or ("" if options.get("user") else _variable("TOKEN"))
    return Settings(
        addresses=addresses,
        explicit=explicit,
        timeout=timeout,
        name=options.get("name", ""),
        user=options.get("user") or _variable("USER"),
        password=options.get("password") or _variable("PASSWORD"),
        token=token.strip(),
        token_file=Path(token_file) if token_file else None,
        tls=_tls_context(options.get("tls"), server_name),
        tls_server_name=server_name,
        hooks=options.get("hooks"),
    )
