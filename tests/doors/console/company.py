"""Sets up a node, and the files of a gateway and oauth2-proxy, as docs/operations/proxy-login.md says."""

import os
import re
import subprocess
from pathlib import Path

import support
from pages import Pages

MANUAL = "docs/operations/proxy-login.md"
PAGE = Pages(MANUAL)
PROXY_FLAGS = re.search(r"`(--alpha-config [^`]+)`", (support.ROOT / MANUAL).read_text())[1]


def adapt(text: str, **changes: str) -> str:
    for old, new in {"/etc/holdfast": os.getcwd(), "chown root:holdfast": "test -s", **changes}.items():
        text = text.replace(old, new)
    return text


def start_cluster() -> None:
    """For setUpModule."""
    support.enter_temporary_folder()
    for name in "root", "key-secret", "oidc-secret":
        Path(name).touch(0o600)
        Path(name).write_text(os.urandom(16).hex())
    os.environ["HOLDFAST_TOKEN"] = Path("root").read_text()
    flags = "--auth", "yes", "--root-token-file", Path("root").resolve(), "--trusted-gateways", "127.0.0.1"
    support.start_cluster("--nodes", "1", "--", *flags)
    commands = "holdfast queue create mail", *PAGE.blocks["Choose the users", 1], *PAGE.blocks["Set up the gateway", 1]
    subprocess.run(["bash", "-ec", adapt("\n".join(commands))], check=True)


def start_gateway(*options: str) -> support.Gateway:
    return support.Gateway(*adapt(PAGE.settings["Set up the gateway"]).split(), "--drain-time=0", *options)


def write_proxy_files(gateway: support.Gateway, flags: str = PROXY_FLAGS) -> tuple[str, str]:
    """Returns the addresses of the provider and the proxy, which company.js takes."""
    provider, proxy = support.free_address(), support.free_address()
    addresses = {
        "127.0.0.1:4180": proxy,
        "127.0.0.1:7480": gateway.address,
        "https://login.example.org": f"http://{provider}",
    }
    Path("proxy.yaml").write_text(adapt(PAGE.settings["Set up oauth2-proxy"], **addresses))
    Path("proxy.flags").write_text(flags)
    return provider, proxy
