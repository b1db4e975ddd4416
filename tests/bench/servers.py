"""Start and end the servers that doors.py measures: a cluster with its gateway, and the originals."""

import contextlib
import json
import os
import shutil
import socket
import subprocess
import time
from pathlib import Path

TOPIC = "bench"
START_S = 120


class Servers(contextlib.ExitStack):
    """All that was started ends with the `with` block. Ports are base to base + 99."""

    def __init__(self, options, folder):
        super().__init__()
        self.options, self.folder, self.base = options, Path(folder), options.base_port

    def cluster(self, *words):
        command = ["deploy/local-cluster", *words, "--dir", self.folder / "cluster"]
        return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout.strip()

    def holdfast(self):
        """Start three nodes and a gateway; the addresses of the nodes."""
        self.callback(self.cluster, "stop")
        self.cluster("start", "--build", self.options.build, "--base-port", str(self.base))
        nodes = self.cluster("addresses")
        for words in (["cluster", "upgrade"], ["topic", "create", TOPIC], ["topic", "create", "later"]):
            command = [self.options.build / "holdfast", *words, "--cluster", nodes]
            subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
        return nodes

    def address(self, offset):
        return f"127.0.0.1:{self.base + offset}"

    def originals(self, *names):
        """{name: address} of those that were named by an option, or are installed."""
        found = {}
        for name in names:
            home = self.options.originals / name
            if given := getattr(self.options, name):
                found[name] = given
            elif shutil.which(name) if name == "beanstalkd" else (home / "made").exists():
                found[name] = getattr(self, name)(home)
            else:
                print(f"{name} is left out: install it (tests/bench/originals.sh), or give --{name} HOST:PORT")
        return found

    def start(self, offset, *command):
        """Run a server until it listens; its address."""
        log = self.folder / f"{offset}.log"
        with log.open("w") as out:
            process = subprocess.Popen(
                [str(word) for word in command],
                cwd=self.folder,
                stdout=out,
                stderr=out,
                env={
                    **os.environ,
                    "AWS_EC2_METADATA_DISABLED": "true",
                    "AWS_ACCESS_KEY_ID": "any",
                    "AWS_SECRET_ACCESS_KEY": "any",
                },
            )
        self.callback(process.wait)
        self.callback(process.kill)
        end = time.monotonic() + START_S
        while process.poll() is None and time.monotonic() < end:
            with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self.base + offset)):
                return self.address(offset)
            time.sleep(0.1)
        raise SystemExit(f"{command[0]} does not listen:\n{log.read_text()[-3000:]}")

    def file(self, name, text):
        (self.folder / name).write_text(text)
        return self.folder / name

    def properties(self, name, **values):
        return self.file(name, "".join(f"{key}={value}\n" for key, value in values.items()))

    def beanstalkd(self, _):
        return self.start(50, "beanstalkd", "-l", "127.0.0.1", "-p", self.base + 50, "-b", self.folder, "-f0")

    def goaws(self, home):
        """It has no setting to listen on loopback alone."""
        config = self.file("goaws.yaml", f"Local:\n  Host: 127.0.0.1\n  Port: {self.base + 51}\n")
        return self.start(51, home / "goaws", "-loglevel", "error", "-config", config)

    def moto(self, home):
        return self.start(52, home / "bin/moto_server", "-H", "127.0.0.1", "-p", self.base + 52)

    def elasticmq(self, home):
        settings = [
            f"-Drest-sqs.bind-port={self.base + 53}",
            "-Drest-sqs.bind-hostname=127.0.0.1",
            f"-Dnode-address.port={self.base + 53}",
            "-Drest-stats.enabled=false",
        ]
        return self.start(53, "java", *settings, "-cp", home / "jars/*", "org.elasticmq.server.Main")

    def rocketmq(self, home):
        """A name server, and a proxy with its broker inside: one copy, which is not synced as it is shipped."""
        names, here = self.address(60), "127.0.0.1"
        java = [
            "java",
            "-Xmx2g",
            f"-Duser.home={self.folder}",
            f"-Drocketmq.home.dir={self.folder}",
            f"-DRMQ_PROXY_HOME={self.folder}",
            "-cp",
            home / "jars/*",
        ]
        java += [f"--add-opens=java.base/{name}=ALL-UNNAMED" for name in ("java.nio", "sun.nio.ch", "jdk.internal.ref")]
        config = self.properties("names.conf", listenPort=self.base + 60, bindAddress=here)
        self.start(60, *java, "org.apache.rocketmq.namesrv.NamesrvStartup", "-c", config)
        broker = self.properties(
            "broker.conf",
            brokerName="only",
            brokerIP1=here,
            brokerIP2=here,
            bindAddress=here,
            listenPort=self.base + 64,
            haListenPort=self.base + 65,
            namesrvAddr=names,
            flushDiskType="SYNC_FLUSH" if self.options.rocketmq_syncs else "ASYNC_FLUSH",
        )
        proxy = {
            "rocketMQClusterName": "DefaultCluster",
            "grpcServerPort": self.base + 70,
            "remotingListenPort": self.base + 71,
            "localServeAddr": here,
        }
        address = self.start(
            70,
            *java,
            "org.apache.rocketmq.proxy.ProxyStartup",
            "-pm",
            "local",
            "-n",
            names,
            "-bc",
            broker,
            "-pc",
            self.file("proxy.json", json.dumps(proxy)),
        )
        subprocess.run(
            [
                *java,
                "org.apache.rocketmq.tools.command.MQAdminStartup",
                "updateTopic",
                "-n",
                names,
                "-b",
                self.address(64),
                "-t",
                TOPIC,
                "-a",
                "+message.type=NORMAL",
            ],
            check=True,
            stdout=subprocess.DEVNULL,
        )
        return address
