"""Run each handler of the manual and the examples twice, with its first run ended after each of its calls.

The second run must end as an undisturbed one does, and each message that the handler sends must be stored once.
`check` starts this; the arguments are the groups of programs.py to run.
"""

import contextlib
import json
import os
import re
import signal
import subprocess
import sys
import tempfile
import traceback
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))
import proxy
from interrupt import Interruption, start_payments
from programs import NOT_RUN, SPECIAL, Program, program_of, python, row_of
from samples import ROOT, Sample, all_samples, blocks
from support import BUILD, PATIENCE, free_address, until

STARTS_MAX = 5  # A program may end after one job, so it is started again, as a supervisor would.
ENVIRONMENT = {name: value for name, value in os.environ.items() if not re.search("^AWS_|_proxy$", name, re.I)} | {
    "ROOT": str(ROOT),
    "BUILD": str(BUILD),
    "PATH": f"{BUILD}:{os.environ['PATH']}",
    "PYTHONPATH": f".:{ROOT}/proto/python",
    "PYTHONUNBUFFERED": "1",
    "HOLDFASTD": str(BUILD / "holdfastd"),
    "AWS_ACCESS_KEY_ID": "any",
    "AWS_SECRET_ACCESS_KEY": "any",
    "AWS_REGION": "eu-central-1",
    "AWS_DEFAULT_REGION": "eu-central-1",
    "AWS_EC2_METADATA_DISABLED": "true",
}
NODE = "holdfastd --dev --listen 127.0.0.1:0 --peer-listen 127.0.0.1:0 --http-listen off --gateway-listen off"
GATEWAY = "holdfast-gateway --grpc-listen off --remoting-listen off"


class Scene(contextlib.ExitStack):
    """A folder with a log. The end of the block kills the processes that were started in it."""

    def __init__(self, folder: Path) -> None:
        super().__init__()
        self.folder, self.log = folder, folder / "log"
        self.log.write_text("")
        (folder / "tmp").mkdir(exist_ok=True)
        self.environment = ENVIRONMENT | {"TMPDIR": str(folder / "tmp")}

    def start(self, command: str) -> subprocess.Popen:
        with self.log.open("a") as log:
            how = {"cwd": self.folder, "env": self.environment, "stdout": log, "stderr": log, "process_group": 0}
            process = subprocess.Popen(["bash", "-ec", command], stdin=subprocess.DEVNULL, **how)
        self.callback(self.kill, process)
        return process

    @staticmethod
    def kill(process: subprocess.Popen) -> None:
        if process.poll() is None:
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()

    def run(self, command: str) -> None:
        assert self.start(command).wait(10 * PATIENCE) == 0, f"this failed: {command}"

    def serve(self, command: str, ready: str) -> str:
        """Start a server, and return the group of `ready` in its log."""
        process = self.start(command)

        def found() -> re.Match | None:
            assert process.poll() is None, f"this has ended: {command}"
            return re.search(ready, self.log.read_text(), re.MULTILINE)

        return until(found, command)[1]

    def connect(self, program: Program, allowed: int | None) -> Interruption:
        """Start a node that is reached only through the proxy, and the services that the program needs."""
        network = proxy.Network()
        address = proxy.listen(network, 1, lambda: interruption.node)
        host, port = json.loads(self.serve(f"{NODE} --advertise {address}", "^({.*})$"))["listen"].split(":")
        interruption = Interruption((host, int(port)), allowed, program.queues)
        network.add(interruption)
        payments = self.enter_context(start_payments(interruption))
        self.callback(payments.shutdown)
        self.environment |= {
            "HOLDFAST_CLUSTER": address,
            "PAYMENTS_URL": f"http://127.0.0.1:{payments.server_port}",
            "PORT": free_address().split(":")[1] if program.gateway else "0",
        }
        if program.gateway:
            listen = free_address()
            url = f"http://{listen}"
            self.serve(f"{GATEWAY} --http-listen {listen} {program.gateway_flags}", "(ready http)")
            self.environment |= {"URL": url, "AWS_ENDPOINT_URL_SQS": url}
        return interruption


def run_twice(program: Program, folder: Path, allowed: int | None) -> Interruption:
    with Scene(folder) as scene:
        interruption = scene.connect(program, allowed)
        scene.run(program.seed)

        def is_done() -> bool:
            return interruption.is_complete() and scene.log.read_text().count(program.prints) >= 2

        for _ in range(STARTS_MAX):
            process = scene.start(program.start)
            if program.must_die:
                interruption.kill = lambda p=process: scene.kill(p)
            until(lambda p=process: p.poll() is not None or (is_done() and not program.judges_itself), "two runs")
            code = process.poll()
            assert code in (None, 0) or (code == -signal.SIGKILL and program.must_die), f"its exit code is {code}"
            if is_done():
                return interruption
            interruption.takes_jobs = False
        raise AssertionError("a job has not run twice")


def judge(program: Program, folder: Path) -> str:
    """Raises an AssertionError if the program is wrong."""
    for name, text in program.files.items():
        (folder / name).write_text(text)
    with Scene(folder) as scene:
        scene.run(program.build)
    whole = run_twice(program, folder, None)
    usual = {job.name: program.ending or job.endings[0] for job in whole.jobs.values()}
    for allowed in (None, *range(whole.calls)):
        run = whole if allowed is None else run_twice(program, folder, allowed)
        after = f"after a first run of {'all' if allowed is None else allowed} calls"
        for job in run.jobs.values():
            wanted = usual.get(job.name, program.ending)
            assert job.endings[1] == wanted, f"{after}, the second run of {job.name} ends with {job.endings[1]}"
        assert run.stored == dict.fromkeys(whole.stored, 1), f"{after}, these were stored: {dict(run.stored)}"
    return f"{len(whole.jobs)} jobs, each ended at {whole.calls + 1} points"


def verdict(program: Program) -> tuple[bool, str]:
    with tempfile.TemporaryDirectory() as folder:
        try:
            return True, judge(program, Path(folder))
        except AssertionError:
            return False, f"{traceback.format_exc(-1)}{Path(folder, 'log').read_text()[-3000:]}"


def covered_programs() -> list[tuple[Sample, Program]]:
    samples = [sample for sample in all_samples() if sample.may_have_a_handler()]
    for table in SPECIAL, NOT_RUN:
        for row in table:
            assert any(row_of(sample, table) is row for sample in samples), f"no sample matches the row {row[:2]}"
    programs = [(sample, program_of(sample)) for sample in samples if not row_of(sample, NOT_RUN)]
    missing = [str(sample) for sample, program in programs if program is None]
    assert (
        not missing
    ), f"these may have a handler, and need a row in {ROOT}/tests/clients/manual/programs.py: {missing}"
    return programs


def the_judge_finds_wrong_handlers() -> None:
    """Each is the first recipe with one mistake."""
    recipe = next(block for block in blocks("docs/recipes.md") if "def book_payment" in block.text)
    finish = re.search(r"message\.finish\(.*", recipe.text)[0]
    send = 'client.queue("shipments").send(order)'
    mistakes = [
        ("holdfast.MessageNotFound, ", "", "ends with fail"),
        (finish, send, "('shipments', b'18'): 2"),
        (finish, f"if not seen: seen.append(order); {send}", "1 calls, these were stored: {}"),
    ]
    for right, wrong, complaint in mistakes:
        text = "seen = []\n" + recipe.text.replace(right, wrong)
        is_right, said = verdict(python(Sample(recipe.path, recipe.line, "python", text)))
        assert not is_right and complaint in said, f"with {wrong!r} for {right!r}, the judge says: {said}"


def the_unit_test_of_the_recipes_passes() -> None:
    page = blocks("docs/recipes.md")
    test = next(block.text for block in page if "def test_" in block.text)
    name = re.search(r"def (test_\w+)", test)[1]
    call = f"import holdfast_client.testing\nwith holdfast_client.testing.Server() as server: {name}(server)"
    command = [Path(os.environ["TOOLS"], "python-client/bin/python"), "-c", page[0].text + test + call]
    subprocess.run(command, env=ENVIRONMENT, check=True, timeout=PATIENCE)


def main(groups: list[str]) -> int:
    chosen = [(sample, program) for sample, program in covered_programs() if program.group in groups]
    assert {program.group for _, program in chosen} == set(groups), "a group has no program"
    # Several blocks of a page may show the same command.
    chosen = list({repr(program): (sample, program) for sample, program in chosen}.values())
    failed = 0
    with ThreadPoolExecutor(4) as pool:
        for (sample, _), (is_right, said) in zip(chosen, pool.map(verdict, [p for _, p in chosen]), strict=True):
            print("ok  " if is_right else "FAIL", sample, said, flush=True)
            failed += not is_right
    if "python" in groups:
        the_judge_finds_wrong_handlers()
        the_unit_test_of_the_recipes_passes()
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
