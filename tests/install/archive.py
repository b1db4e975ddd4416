#!/usr/bin/env python3
"""The archive of deploy/archive runs in an otherwise empty root, and has the licence notices of all that it contains.

It packs the programs that are already built. The test runs in a network namespace of its own, so it can use the default
ports and be the DNS server.

usage: HOLDFAST_BUILD=BUILD tests/install/archive.py
"""

import json
import os
import re
import shutil
import socket
import struct
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request
from contextlib import contextmanager
from pathlib import Path

TREE = Path(__file__).resolve().parents[2]
BUILD = Path(os.environ["HOLDFAST_BUILD"]).resolve()
# A colon and a dollar sign mean something in a library path.
PLACE = "opt/my $tools: 1"


def output(*command, **options):
    return subprocess.check_output(command, text=True, **options)


class Root:
    """A root directory. Programs are found through links on the PATH."""

    def __init__(self, path, links):
        self.path = Path(path)
        self.env = {"PATH": str(links)}

    def start(self, *command, **options):
        def enter():
            os.chroot(self.path)
            os.chdir("/")

        return subprocess.Popen(command, env=self.env, preexec_fn=enter, text=True, **options)

    def run(self, *command, succeeds=True):
        process = self.start(*command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        text = process.communicate()[0]
        assert (process.returncode == 0) == succeeds, f"{command} exited with {process.returncode}: {text}"
        return text

    def write(self, name, text):
        (self.path / name).parent.mkdir(parents=True, exist_ok=True)
        (self.path / name).write_text(text)

    @contextmanager
    def node(self, *options, ready="http://127.0.0.1:7480/readyz"):
        process = self.start("holdfastd", "--dev", *options, stdout=subprocess.DEVNULL)
        end = time.monotonic() + 60
        while not answers(ready):
            assert process.poll() is None, "holdfastd has ended"
            assert time.monotonic() < end, f"{ready} does not answer"
            time.sleep(0.05)
        yield process
        process.terminate()
        assert process.wait() == 0
        assert not answers(ready)


HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def answers(url):
    try:
        return HTTP.open(url).status == 200
    except OSError:
        return False


def call(operation, **fields):
    return json.load(HTTP.open("http://127.0.0.1:7480/v1/" + operation, json.dumps(fields).encode()))


def pass_a_message(root, *options):
    call("queue-create", queue="jobs")
    root.run("holdfast", "send", "jobs", "two words", *options)
    assert [message["body"] for message in call("receive", queues=["jobs"], wait="20s")["messages"]] == ["two words"]


def serve_dns(server):
    """node.example.test is 127.0.0.3, and no other name exists."""
    while True:
        query, client = server.recvfrom(512)
        question = query[12 : query.index(b"\0", 12) + 5]
        known = question[:-4] == b"\4node\7example\4test\0"
        answer = b""
        if known and question[-4:-2] == b"\0\1":
            answer = struct.pack(">HHHIH", 0xC00C, 1, 1, 60, 4) + socket.inet_aton("127.0.0.3")
        header = query[:2] + struct.pack(">HHHHH", 0x8180 if known else 0x8183, 1, bool(answer), 0, 0)
        server.sendto(header + question + answer, client)


def runs_with_nothing_else(root):
    before = sorted(root.path.iterdir())
    with root.node():
        pass_a_message(root)
        text = root.run("holdfast", "recur", "set", "jobs", "r", "x", "--cron", "0 30 8 29 2 *", "--zone", "Asia/Tokyo")
        assert "08:30:00 in Asia/Tokyo" in text, text
        root.run("holdfast", "cluster", "backup", "/backup")
    root.run("holdfast", "cluster", "check-backup", "/backup")  # runs holdfastd
    (root.path / "backup").unlink()
    assert sorted(root.path.iterdir()) == before, "the temporary data is left"


def resolves_names(root):
    server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    server.bind(("127.0.0.53", 53))
    threading.Thread(target=serve_dns, args=(server,), daemon=True).start()
    root.write("etc/resolv.conf", "nameserver 127.0.0.53\nsearch example.test\n")
    root.write("etc/hosts", "127.0.0.2 listed\n")
    # The node binds to the name, and the gateway and the CLI connect to it.
    with root.node("--allow-insecure", "--listen", "listed:7400"):
        pass_a_message(root, "--cluster", "listed:7400")
    # Modules that the archive does not have are passed over.
    root.write("etc/nsswitch.conf", "hosts: files myhostname resolve [!UNAVAIL=return] dns\n")
    with root.node("--allow-insecure", "--listen", "node.example.test:7400"):
        pass_a_message(root, "--cluster", "node:7400")
        root.run("holdfast", "queue", "list", "--cluster", "other:7400", "--timeout", "1s", succeeds=False)


def trusts_the_authorities_of_the_host(root):
    make = "openssl req -x509 -newkey ed25519 -nodes -subj /CN=listed -addext subjectAltName=DNS:listed"
    output(*make.split(), "-keyout", root.path / "key", "-out", root.path / "cert", stderr=subprocess.DEVNULL)
    tls = ["--allow-insecure", "--listen", "listed:7400", "--tls-cert", "/cert", "--tls-key", "/key"]
    with root.node(*tls, ready="http://127.0.0.1:7402/readyz"):
        command = ["holdfast", "queue", "list", "--cluster", "listed:7400", "--tls"]
        assert "certificate" in root.run(*command, "--timeout", "3s", succeeds=False)
        root.write("etc/pki/tls/certs/ca-bundle.crt", (root.path / "cert").read_text())
        root.run(*command)


def uses_no_library_of_the_host(top, links, work):
    """Here there is a /proc, and every library has a twin in the usual place."""
    host = Root("/", links)
    host.env |= {"TMPDIR": str(work), "LD_LIBRARY_PATH": "/usr/lib/" + output("cc", "-print-multiarch").strip()}
    with host.node() as node:
        pass_a_message(host)
        gateway = output("pgrep", "-P", str(node.pid)).strip()
        for pid, name in (node.pid, "holdfastd"), (gateway, "holdfast-gateway"):
            assert Path(f"/proc/{pid}/comm").read_text().strip() == name[:15]
            libraries = re.findall(r" (/.*\.so[.\d]*)$", Path(f"/proc/{pid}/maps").read_text(), re.M)
            assert libraries and all(library.startswith(f"{top}/lib/") for library in libraries), libraries


def explains_a_copied_launcher(root, top):
    shutil.copy(top / "bin/holdfast", root.path / "links/copy")
    assert "link to the programs" in root.run("copy", succeeds=False)


SWITCH = """
for folder in /opt /usr/local /run; do mount -t tmpfs tmpfs $folder; done
mkdir /opt/new /usr/local/bin && tar -xf "$1" -C /opt/new --strip-components 1 --no-same-owner
# An older release has neither the script nor the units, and its programs were linked by hand.
cp -a /opt/new /opt/old && rm -r /opt/old/bin/holdfast-setup /opt/old/share/systemd && ln -s /opt/old/bin/* /usr/local/bin
uses() { for name in holdfastd holdfast holdfast-gateway; do [ "$(realpath /usr/local/bin/$name)" = "$1/bin/$name" ]; done; }
/opt/new/bin/holdfast-setup use | grep -F 'holdfast-setup use /opt/old'
for release in new new old old; do
    /usr/local/bin/holdfast-setup use /opt/$release
    uses /opt/$release
done
if /usr/local/bin/holdfast-setup use /opt 2>/dev/null; then exit 1; fi
uses /opt/old
ls /usr/local/lib/systemd/system
"""


def switches_between_releases(archive):
    units = {unit.name for kind in ("service", "timer") for unit in TREE.glob(f"deploy/*.{kind}")}
    installed = output("unshare", "--mount", "bash", "-ec", SWITCH, "bash", archive).splitlines()
    assert units - set(installed) == {"holdfast-worker.service"}, installed


def has_all_notices(top):
    """The packages of all bundled libraries, and of all headers that the sources include."""
    doc = top / "share/doc"
    sources = (doc / "SOURCES").read_text().split()
    includes = {
        name
        for folder in ("proto", "raftlog", "broker")
        for source in (TREE / folder).rglob("*.[ch]")
        for name in re.findall(r"^#include <(.*)>", source.read_text(), re.M)
    }
    headers = [f"/usr/include/{name}" for name in includes if Path("/usr/include", name).exists()]
    libraries = [f"*-linux-gnu/{library.name}" for library in top.glob("lib/*.so*")]
    packages = {re.split("[:,]", line)[0] for line in output("dpkg", "-S", *headers, *libraries).splitlines()}
    # The kernel's headers only describe its interface.
    packages -= {"linux-libc-dev"}
    assert {"libraft-dev", "uthash-dev", "libc6"} <= packages, packages
    for source in output("dpkg-query", "-W", "-f", "${source:Package}=${source:Version} ", "tzdata", *packages).split():
        assert source in sources, f"there is no notice for {source}: see compiled_in in deploy/notices"
    listed = re.findall(r"^(\S+) +\d\S*$", (doc / "NOTICE").read_text(), re.M)
    assert len(listed) >= len(sources)
    for package in listed:
        text = (doc / f"licenses/{package}.copyright").read_bytes()
        assert text == Path(f"/usr/share/doc/{package}/copyright").read_bytes()
    for name in "LICENSE", "launcher.c", *(f"licenses/common-licenses/{n}" for n in ("GPL-3", "LGPL-2.1", "LGPL-3")):
        assert (doc / name).stat().st_size > 0


def main(work):
    output("ip", "link", "set", "lo", "up")
    archive = Path(output(TREE / "deploy/archive", "--build", BUILD, work).strip())
    root = Root(work / "root", "/links")
    (root.path / PLACE).mkdir(parents=True)
    output("tar", "-xf", archive, "--no-same-owner", cwd=root.path / PLACE)
    (top,) = (root.path / PLACE).iterdir()
    (root.path / "links").mkdir()
    for program in "holdfastd", "holdfast":
        (root.path / "links" / program).symlink_to(f"../{PLACE}/{top.name}/bin/{program}")

    runs_with_nothing_else(root)
    resolves_names(root)
    trusts_the_authorities_of_the_host(root)
    uses_no_library_of_the_host(top, root.path / "links", work)
    explains_a_copied_launcher(root, top)
    switches_between_releases(archive)
    has_all_notices(top)
    print(f"archive: {archive.stat().st_size / 1e6:.1f} MB; it runs in an empty root")


if sys.argv[1:2] == ["--inside"]:
    main(Path(sys.argv[2]).resolve())
else:
    unshare = ["unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
    if os.getuid() != 0:
        unshare.append("--map-root-user")
    if subprocess.run([*unshare, "true"], check=False).returncode != 0:
        print("skipped: this needs root or user namespaces")
        sys.exit(77)
    with tempfile.TemporaryDirectory() as folder:
        sys.exit(subprocess.run([*unshare, sys.executable, __file__, "--inside", folder], check=False).returncode)
