#!/usr/bin/env python3
"""An operator types deploy/README.md and docs/operations/. The words come from the pages; this file says on which
host, in which situation, and what must be true afterwards.

usage: story.py ACT SHARED PID...     an act, on the machines with these first processes; tests/install/manual/run calls it
       story.py all_typed SHARED      the acts have typed every command
       story.py all_named             without machines: this file names every command, and none that is gone
"""
import ast
import json
import re
import sys
import time
from pathlib import Path

sys.dont_write_bytecode = True
from pages import TREE, Pages
from shell import Shell

# The page on bugs needs nodes that have one, so tests/install/lab/bug.py runs its commands.
# tests/doors/access/teams.py runs those of the page on teams, and tests/doors/console/walks/bad_deploy_guide.js
# those of the page on a bad deploy.
RUN_ELSEWHERE = "bugs.md", "teams.md", "bad-deploy.md"
OPERATIONS = sorted(path for path in TREE.glob("docs/operations/*.md") if path.name not in RUN_ELSEWHERE)
PAGES = Pages("deploy/README.md", "docs/operations.md", *OPERATIONS)


class Host(Shell):
    """`block` and `inline` type from the pages. `run` is the test's own: it makes a situation, or looks."""

    seconds = 0.0
    count = 0
    journal = None

    def type(self, command, code=0):
        began = time.monotonic()
        output = self.run(command, code)
        Host.seconds += time.monotonic() - began
        Host.count += 1
        return output

    def block(self, heading, number, own=None):
        """own: the reader's own words for the page's."""
        output = ""
        for command in PAGES.blocks[heading, number]:
            for word, value in (own or {}).items():
                command = command.replace(word, value)
            output += self.type(command)
        print(repr((heading, number)), file=Host.journal, flush=True)
        return output

    def inline(self, span, code=0, **words):
        """words: for the page's placeholders."""
        words = {"Q": "mail", **words}
        output = self.type(re.sub(r"\b[A-Z]+\b", lambda m: words.get(m[0], m[0]), PAGES.inline[span]), code)
        print(repr(span), file=Host.journal, flush=True)
        return output

    def json(self, words):
        return [json.loads(line) for line in self.run(f"holdfast {words} --json").splitlines()]

    def is_whole(self, voters=3):
        self.until(f"holdfast cluster status --check && [ $(holdfast cluster status | grep -cw voter) = {voters} ]")

    def has(self, queue, *bodies):
        found = [message["body"] for message in self.json(f"peek {queue}")]
        assert sorted(found) == sorted(bodies), found


# ---- act: build ----


def build(one):
    one.run("cd clone")
    one.block("Other Linux systems", 1)
    one.block("Build the packages", 1)
    one.run("mkdir /shared/now /shared/next && rm -f /tmp/*dbgsym* && cp /tmp/*.deb /shared/now")
    # The next release has the same programs. tests/install/packages and tests/upgrade come from those of the last release.
    for name in "holdfastd", "holdfast":
        one.run(
            f"dpkg-deb -R /tmp/{name}_*.deb /tmp/next-{name} && cd /tmp/next-{name} && "
            "sed -i '/^Version/s/$/+next/' DEBIAN/control && dpkg-deb -b . /shared/next"
        )


# ---- act: a new user's afternoon ----


def three_hosts(one, two, three, other, own=None):
    assert "not an address of this host" in two.run("holdfast-setup begin 10.0.0.1 10.0.0.2 10.0.0.3", code=1)
    one.block("Three hosts, one command on each", 1)
    one.block("Three hosts, one command on each", 2)
    for host in two, three:
        host.block("Three hosts, one command on each", 3)
        host.block("Running Holdfast", 1)
    one.block("Three hosts, one command on each", 4)
    other.block("Three hosts, one command on each", 5)
    other.run("holdfast queue create without-login", code=1)
    one.run("holdfast queue create kept && holdfast send kept first")
    one.is_whole()
    one.inline("holdfast cluster transfer")
    one.is_whole()
    assert "PASS" in one.block("Test the failover", 1)
    one.block("A backup every night", 1)
    assert "passed a test restore" in one.inline("journalctl -u holdfast-backup")
    two.run("systemctl is-active holdfast-backup.timer", code=3)
    one.block("A gateway", 1, own)
    one.run(
        """curl -fsS -H "Authorization: Bearer $HOLDFAST_TOKEN" 127.0.0.1:7480/v1/send """
        """-d '{"queue": "kept", "entries": [{"body": "second"}]}'"""
    )


def metrics_token(one):
    scrape = "curl -s -o /dev/null -w '%{http_code}' 127.0.0.1:7402/metrics"
    assert one.run(scrape).strip() == "401"
    one.block("The token for metrics", 1)
    assert one.run(f'{scrape} -H "Authorization: Bearer $(cat holdfast.token)"').strip() == "200"


def fourth_node(one, four):
    one.block("Add a node", 1)
    four.block("Add a node", 2)
    one.is_whole(4)
    four.block("Add a node", 3)
    one.is_whole()


def replaced_node(one, old, three, new):
    old.run("ip link set eth0 down")
    one.block("Replace a machine", 1)
    new.block("Replace a machine", 2)
    new.block("Replace a machine", 3)
    for host in one, three:
        host.block("Replace a machine", 4)
        host.run("grep -rF 10.0.0.2: /etc/holdfast", code=1)
        host.inline(". /etc/holdfast/admin.env")
    assert "10.0.0.5" in one.inline("holdfast cluster status")
    assert "nothing is frozen" in one.inline("holdfast cluster frozen")
    one.inline("holdfast user list")
    one.is_whole()


def restore(one, two, three):
    one.block("Take a backup", 1)
    today = {"/backup/holdfast-2026-01-02": one.run("ls /backup/*").strip()}
    one.run("scp -r /backup 10.0.0.5:/")
    two.block("Take a backup", 2, today)
    one.inline("holdfastd --restore FILE --data DIR", FILE="/backup/*", DIR="/tmp/restored")
    one.run("holdfast queue delete kept --force")
    for host in one, two, three:
        host.inline("du -sh /var/lib/holdfast")
        host.block("Restore a cluster", 1, {"/mnt/spare": "/var/tmp"})
    two.block("Restore a cluster", 2, today)  # This node was invited.
    for host in one, three:
        host.inline("systemctl start holdfastd")
    two.block("Add the other nodes to a new cluster", 1, {"add 2": "add 1"})
    one.is_whole()


def archive(one, far, second="10.0.0.5"):
    one.block("Set up the archive", 1)
    far.block("Set up the archive", 2)
    one.run("holdfast queue purge kept")
    far.until("holdfast archive events /srv/archive | grep kept")
    entry = re.search(r"entry (\d+)", far.block("Undo a purge or delete", 1))[1]
    far.block("Undo a purge or delete", 2, {"88123": entry, "10.0.0.2": second})
    one.has("kept", "first", "second")
    assert "intact" in far.inline("holdfast archive verify /srv/archive")
    far.run("systemctl start holdfast-archive-verify")
    far.block("Rehearse", 1)
    far.inline("systemctl restart holdfast-archive")
    far.run("systemctl disable --now holdfast-archive holdfast-archive-verify.timer")


def retained_messages(one):
    one.run("holdfast queue create done retain_acked=1d && holdfast send done old")
    one.run("holdfast worker done --until-empty -- true && holdfast send done waiting")
    one.inline("holdfast queue purge QUEUE --state acked", QUEUE="done")
    counts = one.json("stats done")[0]
    assert (counts["ready"], counts["purged"]) == (1, 1), counts
    one.run("holdfast queue delete done --force")


def stuck_message(one):
    unwanted = one.json("send mail unwanted")[0]["id"]
    assert "cancelled" in one.inline(
        "holdfast job cancel QUEUE NUMBER", QUEUE="mail", NUMBER=str(int(unwanted[16:], 16))
    )
    one.run("holdfast send mail stuck && holdfast receive mail --lease 1h")
    one.inline("explain Q")
    one.inline("holdfast bundle list QUEUE --stuck", QUEUE="mail")
    one.inline("holdfast cluster digest")
    assert "mail" in one.inline("holdfast stats")
    assert "leased 1" in one.inline("stats Q")
    assert "leased" in one.inline("holdfast explain QUEUE", QUEUE="mail")
    held = one.json("peek mail --state leased")[0]
    assert held["consumer"] in one.inline("peek Q --state leased")
    one.inline("reclaim Q --consumer NAME", NAME=held["consumer"])
    one.has("mail", "stuck")
    reject = "holdfast worker mail --until-empty -- sh -c 'echo no paper >&2; exit 65'"
    one.run(reject)
    assert "no paper" in one.inline("failed list Q")
    one.inline("job retry Q ID", ID=held["id"])
    one.run("holdfast queue create dead && holdfast queue set mail dead_letter=dead && " + reject)
    assert "no paper" in one.inline("holdfast failed list QUEUE", QUEUE="mail")
    assert "no paper" not in one.inline("holdfast failed list QUEUE --retrying", QUEUE="mail")
    one.inline("holdfast failed retry QUEUE --all", QUEUE="mail")
    one.has("mail", "stuck")


def upgrade(*hosts):
    for host in hosts:
        before = host.run("cd /shared/next; systemctl show -p MainPID holdfastd")
        host.inline("apt install ./holdfastd_*.deb ./holdfast_*.deb")
        assert host.run("cd; systemctl show -p MainPID holdfastd") != before
        host.is_whole()
        host.inline("holdfast cluster status --check")
    hosts[0].block("Upgrade", 3)
    hosts[0].inline("apt install ./holdfast-gateway_*.deb")
    hosts[0].inline("systemctl restart holdfast-gateway")
    assert "PASS" in hosts[0].inline("holdfast drill --yes")
    hosts[0].run("systemctl is-active holdfast-backup.timer && systemctl is-enabled holdfast-backup.timer")


def queue_troubles(one):
    one.inline("journalctl -u holdfastd -n 20")
    one.inline("queue pause Q --mode send")
    one.run("holdfast send mail refused --timeout 1s || false", code=1)
    one.inline("queue resume Q")
    one.inline("queue set Q retention=0")
    one.inline("holdfast recur list Q")
    one.run("holdfast topic create news && holdfast publish news draft --prepare")
    assert "draft" in one.inline("holdfast topic undecided T", T="news")
    one.run("holdfast queue create hooks && holdfast push set hooks http://127.0.0.1:9/ && holdfast push stop hooks")
    assert "stopped" in one.inline("holdfast push show QUEUE", QUEUE="hooks")
    one.inline("holdfast push resume QUEUE", QUEUE="hooks")
    one.run("(echo x >lines; tail -f lines | holdfast send dead --lines >/dev/null 2>&1 & echo $! >sender)")
    one.until("holdfast connection list dead --json | grep connection")
    connection = one.json("connection list dead")[0]["connection"]
    assert connection in one.inline("connection list Q", Q="dead")
    one.inline("connection close ID", ID=connection)
    one.run("kill $(cat sender); holdfast queue create post")
    one.block("Give a queue another name", 1, {"OLD": "mail", "NEW": "post"})
    one.inline("redrive list")
    assert "ready 0" in one.inline("holdfast stats OLD", OLD="mail")
    assert "1 acked" in one.inline(
        "worker NEW --also OLD -- COMMAND", NEW="post", OLD="mail", COMMAND="sh -c 'kill $PPID'"
    )


def renewal(one, three):
    served = "openssl s_client -connect 10.0.0.3:7400 </dev/null 2>/dev/null | openssl x509"
    three.run(served + " >before.crt")
    one.block("Renew certificates", 1)
    three.block("Renew certificates", 2)
    three.run("cmp before.crt /etc/holdfast/clients.crt", code=1)
    three.until(served + " | cmp - /etc/holdfast/clients.crt")
    three.run("systemctl reload holdfastd")
    one.run("cp /etc/holdfast/authority/clients-ca.key .")
    one.block("A CA without key usage", 1)
    one.run("openssl verify -CAfile clients-ca.crt /etc/holdfast/clients.crt")


def lost_disks(one, two, three):
    two.inline("systemctl stop holdfastd")
    one.inline("holdfast cluster remove ID", ID="2")
    two.inline("rm -rf /var/lib/holdfast/*")
    two.block("Start", 1)
    one.inline("holdfast cluster add ID", ID="2")
    one.is_whole()
    one.inline("holdfast cluster remove 2")
    two.run("systemctl stop holdfastd && rm -r /var/lib/holdfast/* && systemctl start holdfastd")
    one.inline("holdfast cluster add 2")
    one.is_whole()
    before = json.loads(one.inline("cluster status --json").splitlines()[1])["cluster_id"]
    for host in one, two:
        host.run("systemctl stop holdfastd")
    three.block("A majority is gone for good", 1)
    three.block("A majority is gone for good", 2)
    three.block("A majority is gone for good", 3)
    for host in one, two:
        host.block("A majority is gone for good", 4)
    three.block("Add the other nodes to a new cluster", 1, {"add 3": "add 1"})
    one.is_whole()
    assert one.json("cluster status")[1]["cluster_id"] != before


def lost_hosts(one, two, three, client):
    own = {"/backup/holdfast-2026-01-02": one.run("ls /backup/*").strip(), "10.0.0.2": "10.0.0.5"}
    one.run("cp -r /etc/holdfast/authority .")
    for host in one, two, three:
        host.run("systemctl disable --now holdfastd && rm -r /etc/holdfast /var/lib/holdfast*")
    one.block("All hosts are lost", 1, own)
    for host in two, three:
        host.block("All hosts are lost", 2)
    one.inline(". /etc/holdfast/admin.env")
    one.block("Add the other nodes to a new cluster", 1)
    one.is_whole()
    client.run("env -u HOLDFAST_TOKEN holdfast --tls-ca clients-ca.crt --user ann stats kept")


def purge(one):
    one.run("apt purge holdfast-gateway holdfast")
    assert "Also remove this node" in one.inline("apt purge holdfastd")
    assert one.run("find /etc /usr /var/lib -name '*holdfast*'") == ""
    one.run("ls /var/backups/holdfast/*")


def afternoon(one, two, three, four, five):
    for host in one, two, three, four, five:
        host.run("! command -v cc && cp /shared/now/*.deb .")
        host.block("Install from packages", 1)
    assert "PASS" in five.run("runuser -u nobody -- holdfast drill --local")
    three_hosts(one, two, three, four)
    metrics_token(one)
    fourth_node(one, four)
    replaced_node(one, two, three, five)
    restore(one, five, three)
    archive(one, four)
    stuck_message(one)
    retained_messages(one)
    upgrade(one, five, three)
    one.has("kept", "first", "second")
    print(f"manual: the afternoon took {Host.count} commands, which ran for {Host.seconds:.0f} s")
    queue_troubles(one)
    renewal(one, three)
    lost_disks(one, five, three)
    one.has("kept", "first", "second")
    lost_hosts(one, five, three, four)
    one.has("kept", "first", "second")
    purge(one)


# ---- act: from source, and by hand ----


def on_one_machine(host):
    host.block("local-cluster", 1)
    host.inline("deploy/local-cluster start")
    host.inline("deploy/local-cluster start --dir DIR -- --log-level debug", DIR="/tmp/second")
    host.run("deploy/local-cluster stop && deploy/local-cluster stop --dir /tmp/second")
    host.run(
        "({ holdfast queue create tried --timeout 5m && touch /tmp/tried; kill $(cat /proc/$$/task/$$/children); } &)"
    )
    host.inline("holdfastd --dev")
    host.run("test -e /tmp/tried")


def configure(hosts):
    one = hosts[0]
    one.block("By hand", 1)
    one.block("TLS", 1)
    for number, host in enumerate(hosts, 1):
        own = {"node1": f"node{number}", "10.0.0.1": f"10.0.0.{number}"}
        one.block("TLS", 2, own)
        if host is not one:
            one.run(f"scp secret root-token *-ca.crt node{number}-* 10.0.0.{number}:clone")
        host.block("By hand", 2)
        host.block("TLS", 3, own)
        host.run(
            f"sed -i '/^node-id/s/1/{number}/; /listen = /s/10.0.0.1/10.0.0.{number}/' /etc/holdfast/holdfastd.conf"
        )
        host.run(f"echo '{PAGES.settings['TLS'].replace('node1', own['node1'])}' >>/etc/holdfast/holdfastd.conf")
        host.inline("holdfastd --config FILE --check-config", FILE="/etc/holdfast/holdfastd.conf")
    one.block("Users and permissions", 1)
    for number in 2, 3:
        one.run(f"scp /etc/holdfast/root-token 10.0.0.{number}:/etc/holdfast/")


def rotate(hosts):
    """tests/clients/outbox/rotations.py runs these under load."""
    one = hosts[0]
    one.block("Rotate a token", 1)
    one.block("Rotate a token", 2)
    one.block("Rotate a token", 3)
    one.run("holdfast --token-file shop.token peek orders")
    one.run("(umask 077; openssl rand -hex 32 >/etc/holdfast/key-secret)")
    one.run("holdfast user key shop sqs-1 --key-secret-file /etc/holdfast/key-secret")
    one.block("Rotate an access key", 1)
    one.block("Rotate an access key", 2)
    one.block("Rotate the root token", 1)
    for number in 2, 3:
        one.run(f"scp root-token.new 10.0.0.{number}:clone")
    for host in hosts:
        host.block("Rotate the root token", 2)
        host.run("export HOLDFAST_TOKEN=$(cat /etc/holdfast/root-token)")
    one.is_whole()


def by_names(hosts):
    """holdfast-setup after an installation from source, with names, and /etc/hosts as Debian's installer writes it."""
    names = {f"10.0.0.{number}": host.name for number, host in enumerate(hosts, 1)}
    for host in hosts:
        host.run("cd; systemctl disable --now holdfastd && rm -r /etc/holdfast /var/lib/holdfast* && userdel holdfast")
        for address, name in names.items():
            host.run(f"echo {'127.0.1.1' if name == host.name else address} {name} >>/etc/hosts")
    hosts[0].block("Three hosts, one command on each", 1, names)
    hosts[0].block("Three hosts, one command on each", 2, names)
    for host in hosts[1:]:
        host.block("Three hosts, one command on each", 3)
    hosts[0].block("Three hosts, one command on each", 4)
    hosts[0].is_whole()


def by_hand(*hosts):
    one = hosts[0]
    for host in hosts:
        host.run("cd clone")
        host.block("Install from source", 1)
    on_one_machine(one)
    configure(hosts)
    for host in hosts:
        host.block("By hand", 3)
        host.inline("export HOLDFAST_CLUSTER=10.0.0.1:7400,10.0.0.2:7400,10.0.0.3:7400")
        host.run("export HOLDFAST_TOKEN=$(cat /etc/holdfast/root-token)")
    one.until("curl -f 127.0.0.1:7402/readyz")
    for host in hosts:
        host.block("TLS", 4)
    one.block("Users and permissions", 2)
    one.run("holdfast user create guest --no-password && holdfast user grant guest mail send")
    one.run("holdfast user create partner --no-password && holdfast user grant partner 'billing*' manage")
    one.block("Ending access", 1)
    one.run("export HOLDFAST_TOKEN=$(cat /etc/holdfast/root-token)")
    one.block("Users who only look", 1, {"support": "guest"})
    rotate(hosts)
    for host in hosts:
        host.block("Upgrade", 2)
    one.block("Upgrade", 5)
    one.block("A backup every night", 1)
    one.block("Clocks", 1)
    assert "time-sync.target" in one.run("systemctl show -p After holdfastd")
    one.run("for i in $(seq 11); do systemctl restart holdfastd || break; done; systemctl is-active holdfastd")
    one.block("Start", 1)
    one.is_whole()
    one.has("orders", "hello")
    by_names(hosts)


# ---- act: only the tarball ----


def versions(host):
    return re.findall(r"  version (\S+)", host.run("holdfast cluster status"))


def company_login(one):
    one.block("Choose the users", 1)
    one.block("Set up the gateway", 1)
    one.run(f"sed -i '$s|$| {' '.join(PAGES.settings['Set up the gateway'].split())}|' /etc/holdfast/gateway.env")
    one.run("systemctl restart holdfast-gateway")
    ask = "curl -sS 127.0.0.1:7480/console/session -H 'X-Forwarded-Email: ann@example.org'"
    ask += ' -H "X-Holdfast-Proxy-Secret: $(cat /etc/holdfast/proxy-secret)"'
    assert '"user":"ann:example.org"' in one.run(ask)
    one.run("holdfast user disable ann:example.org")
    assert "is disabled" in one.run(ask)


def erasure(*hosts):
    """tests/cluster/erasure.py runs this under load."""
    one = hosts[0]
    one.run("holdfast queue create gone && holdfast send gone ann@example.org")
    one.run("holdfast queue delete gone --force")
    one.block("Remove it from the nodes", 1)
    one.block("Remove it from the nodes", 3)
    while one.block("Remove it from the nodes", 2).strip() != "0":
        time.sleep(1)
    for host in hosts:
        host.block("Remove it from the nodes", 4)
    assert [host.block("Remove it from the nodes", 5) for host in hosts] == [""] * len(hosts)


def install_last_release(hosts):
    """As the page of that release says, with the setup script of its source, which its tarball lacks."""
    for host in hosts:
        host.run("systemctl disable --now holdfastd holdfast-gateway holdfast-backup.timer")
        host.run("rm -r /etc/holdfast /var/lib/holdfast* /opt/* /usr/local/bin/* /usr/local/lib/systemd")
        host.run("tar -xf /shared/last/*.tar.gz -C /opt && ln -sf /opt/holdfast-*-linux-*/bin/* /usr/local/bin/")
        host.run("cp /opt/*/share/doc/holdfastd.service /etc/systemd/system && systemctl daemon-reload")
    hosts[0].run("/shared/last/holdfast-setup begin 10.0.0.1 10.0.0.2 10.0.0.3")
    hosts[0].block("Three hosts, one command on each", 2)
    for host in hosts[1:]:
        host.run("/shared/last/holdfast-setup join holdfast-*.tar")
    for host in hosts:
        host.inline(". /etc/holdfast/admin.env")
    hosts[0].is_whole()


def tarball_upgrade(*hosts):
    one, two, _ = hosts
    install_last_release(hosts)
    one.run("holdfast queue create kept && holdfast send kept old")
    last = versions(one)
    for host in hosts:
        host.block("Upgrade", 1)
    new = versions(one)
    assert len(set(last)) == len(set(new)) == 1 and new != last, (last, new)
    two.block("Upgrade", 1)  # A second run changes nothing.
    one.run("holdfast send kept new")
    for host in (*hosts, two):
        host.block("Upgrade", 4)
    assert versions(one) == last
    one.has("kept", "old", "new")
    one.block("A backup every night", 1)  # The rollback has left the script and the units.
    for host in hosts:
        host.block("Upgrade", 1)
    assert versions(one) == new and "upgraded" in one.block("Upgrade", 3)
    assert re.search(r"`(level \d+ of the cluster)`", (TREE / "docs/operations/upgrade.md").read_text())[1] in one.run(
        "holdfast cluster status"
    )
    one.has("kept", "old", "new")


def tarball(one, two, three, four):
    for host in one, two, three, four:
        host.run("! command -v cc && ! command -v holdfast && cp /shared/tarball/*.tar.gz .")
        host.block("Other Linux systems", 2)
    three_hosts(one, two, three, four, {"apt install ./holdfast-gateway_*.deb": "true"})
    archive(one, four, second="10.0.0.2")
    company_login(one)
    erasure(one, two, three)
    one.has("kept", "first", "second")
    tarball_upgrade(one, two, three)


# ---- nothing is left out ----


def named_here():
    for node in ast.walk(ast.parse(Path(__file__).read_text())):
        method = getattr(getattr(node, "func", None), "attr", None)
        if method == "block":
            yield node.args[0].value, node.args[1].value
        elif method == "inline":
            yield node.args[0].value


def check_all(keys):
    gone = keys - PAGES.blocks.keys() - PAGES.inline.keys()
    if gone:
        sys.exit(f"tests/install/manual/story.py names commands that the pages do not have: {gone}")
    left = PAGES.untyped(keys & PAGES.blocks.keys(), keys & PAGES.inline.keys())
    if left:
        sys.exit("\n  ".join(["give these commands their place in tests/install/manual/story.py:", *left]))
    print(f"manual: all {sum(map(len, PAGES.blocks.values()))} commands in blocks and {len(PAGES.inline)} in sentences")


def main(act, shared=None, *pids):
    if act == "all_named":
        check_all(set(named_here()))
    elif act == "all_typed":
        check_all(set(map(ast.literal_eval, Path(shared, "typed").read_text().splitlines())))
    else:
        with open(Path(shared, "typed"), "a") as Host.journal:
            play = {"build": build, "afternoon": afternoon, "by_hand": by_hand, "tarball": tarball}[act]
            play(*(Host(f"host{number}", pid) for number, pid in enumerate(pids, 1)))


if __name__ == "__main__":
    main(*sys.argv[1:])
