#!/usr/bin/python3
"""The commands of deploy/containers.md on three hosts, each a network namespace with an /etc of its own.

Compose reads the compose files. This file plays the engine: a service is a chroot into the image, read-only, with the
user, groups, variables and volumes that the image and the compose file give it.

usage: containers.py IMAGE_ROOT IMAGE_JSON      in a copy of the tree; tests/install/image/run calls it
"""
import json
import os
import shlex
import subprocess
import sys
from pathlib import Path

import yaml

sys.dont_write_bytecode = True
sys.path += [str(Path(__file__).resolve().parents[1] / folder) for folder in ("manual", "lib")]
from pages import Pages
from support import until

ROOT = sys.argv[1]
IMAGE = json.loads(Path(sys.argv[2]).read_text())["Docker"]["config"]
BLOCKS = Pages("deploy/containers.md").blocks
MEGABYTES_MAX = 60


def sh(command):
    return subprocess.check_output(["bash", "-ec", command], text=True)


class Container:
    def __init__(self, host, name, service):
        assert service["image"] == "holdfast"
        root = f"{host.home}/{name}"
        host.sh(
            f"mkdir {root}; mount --bind -o ro {ROOT} {root}; mount -t proc proc {root}/proc; "
            f"mount --rbind /dev {root}/dev"
        )
        for volume in service["volumes"]:
            if isinstance(volume, dict):  # Compose 2
                volume = f"{volume['source']}:{volume['target']}:{'ro' if volume.get('read_only') else 'rw'}"
            source, target, mode = volume.split(":")
            if not source.startswith("/"):  # a new volume begins as the image's folder
                source = f"{host.home}/volume-{source}"
                host.sh(f"cp -a {ROOT}{target} {source}")
            host.sh(f"mount --bind -o {mode} {source} {root}{target}")
        variables = IMAGE["Env"] + [f"{key}={value}" for key, value in service.get("environment", {}).items()]
        self.enter = [
            *host.enter,
            "env",
            "-i",
            *variables,
            "/usr/sbin/chroot",
            "--userspec=" + IMAGE["User"],
            "--groups=" + ",".join(service.get("group_add", [])),
            root,
        ]
        self.command = IMAGE["Entrypoint"] + service.get("command", [])
        self.start()

    def start(self):
        self.process = subprocess.Popen(self.enter + self.command)

    def stop(self):
        self.process.terminate()
        assert self.process.wait() == 0

    def can(self, command):
        return subprocess.run([*self.enter, "/bin/sh", "-ec", command]).returncode == 0

    def healthy(self):
        kind, command = IMAGE["Healthcheck"]["Test"]
        assert kind == "CMD-SHELL"
        return self.can(command)


class Host:
    def __init__(self, number):
        self.number, self.home, self.container = number, f"/mnt/{number}", None
        sh(f"mkdir -p {self.home}/{{new,work}}; cp -r deploy {self.home}")
        first = subprocess.Popen(
            ["unshare", "--mount", "--net", "sh", "-c", "echo; exec sleep inf"], stdout=subprocess.PIPE, cwd=self.home
        )
        first.stdout.readline()
        self.enter = ["nsenter", "-t", str(first.pid), "-m", "-n", "-w"]
        sh(f"ip link add to{number} type veth peer name eth0 netns {first.pid}; ip link set to{number} master net up")
        self.sh(
            f"ip address add 10.0.0.{number}/24 dev eth0; ip link set eth0 up; ip link set lo up; "
            "mount -t overlay -o lowerdir=/etc,upperdir=new,workdir=work overlay /etc; rm -rf /etc/holdfast"
        )

    def sh(self, command):
        return subprocess.check_output([*self.enter, "bash", "-ec", command], text=True)

    def type(self, commands):
        for command in commands:
            print(f"host{self.number}# {command}", flush=True)
            match shlex.split(command):
                case ["docker", "compose", "-f", file, "up", "-d"]:
                    services = yaml.safe_load(self.sh(f"docker-compose -f {file} config"))["services"]
                    # Of several services each has a network namespace of its own: that of one host.
                    name = sorted(services)[(self.number - 1) % len(services)]
                    self.container = Container(self, name, services[name])
                    until(self.container.healthy, "the container is healthy")
                case ["docker", "compose", "-f", _, "exec", "node", *words]:
                    assert self.container.can(shlex.join(words))
                case ["docker", *_]:
                    sys.exit(f"this test cannot play: {command}")
                case _:
                    self.sh(command)


def one_machine(hosts):
    secret, *commands = BLOCKS.pop(("One machine", 1))
    os.environ["HOLDFAST_SECRET"] = sh(secret + "; printenv HOLDFAST_SECRET").strip()
    for host in hosts:
        host.type(commands)
    until(
        lambda: any(host.container.can("holdfast queue create q --timeout 1s") for host in hosts), "one of them leads"
    )
    for host in hosts:
        host.container.stop()
        assert not host.container.healthy()


def three_hosts(hosts):
    begin, join, up, look = (BLOCKS.pop(("Three hosts", number)) for number in (1, 2, 3, 4))
    hosts[0].type(begin)
    for host in hosts[1:]:
        hosts[0].sh(f"mv holdfast-{host.number}.tar {host.home}")
        host.type(join)
    for host in hosts:
        host.type(up)
    first, login = hosts[0].container, ". /etc/holdfast/admin.env; "
    until(lambda: first.can(login + "holdfast queue create mail"), "the cluster is founded")
    hosts[0].type(look)
    assert first.can('[ "$(id -u)" = 999 ]; holdfast-gateway --version')
    assert first.can(
        login + "holdfast send mail kept; holdfast recur set mail r x --cron '0 0 8 29 2 *' --zone Europe/Berlin"
    )
    for host in hosts:
        host.container.stop()
        host.container.start()
        until(lambda: first.can(login + "holdfast cluster status --check"), "the cluster is whole")
    assert first.can(login + "holdfast peek mail | grep kept; test -s /var/lib/holdfast-member/member")


def main():
    megabytes = int(sh(f"tar -c -C {ROOT} . | wc -c")) / 1e6
    assert megabytes <= MEGABYTES_MAX, f"the image has {megabytes:.0f} MB"
    notices = Path(ROOT, "usr/share/doc/holdfast")
    for package in "libraft-dev", "uthash-dev", "ca-certificates", *os.listdir(f"{ROOT}/var/lib/dpkg/status.d"):
        assert (notices / f"licenses/{package}.copyright").exists(), f"there is no notice for {package}"
    assert (notices / "LICENSE").exists() and Path(ROOT, "usr/share/common-licenses/LGPL-3").exists()
    sh(f"mkdir -p {ROOT}/{{proc,dev}}; mount -t tmpfs tmpfs /mnt; ip link add net type bridge; ip link set net up")
    Path(ROOT, "etc/hosts").write_text("".join(f"10.0.0.{n} node{n}\n" for n in (1, 2, 3)))
    hosts = [Host(number) for number in (1, 2, 3)]
    one_machine(hosts)
    three_hosts(hosts)
    assert list(BLOCKS) == [("Holdfast in containers", 1)], f"only the build should be left to type: {BLOCKS}"
    print(f"image: {megabytes:.0f} MB; the nodes of both compose files serve")


main()
