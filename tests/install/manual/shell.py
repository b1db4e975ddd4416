"""Root's shell on a machine of tests/lib/machines.sh, at a terminal, with a person who answers its questions."""

import os
import pty
import re
import select
import time

HANGS_S = 900  # only ends a command that hangs
PROMPT = re.compile(r"<ended (\d+)>\Z")
ANSWERS = {r"password: ": "correct horse", r"\[Y/n\] ": "y", r"\[yes/no\] ": "yes"}


class Shell:
    def __init__(self, name, init_pid):
        self.name = name
        environment = {
            "PATH": "/usr/local/bin:/usr/sbin:/usr/bin",
            "HOME": "/root",
            "TERM": "dumb",
            "PAGER": "cat",
            "DEBIAN_FRONTEND": "teletype",
            "PS1": "<ended $?>",
            "PS2": "",
        }
        pid, self.screen = pty.fork()
        if pid == 0:
            os.execvpe(
                "nsenter",
                ["nsenter", "-t", init_pid, "-m", "-u", "-i", "-n", "-p", "-C", "bash", "--norc", "--noediting", "+m"],
                environment,
            )
        self.read_to_prompt()
        self.run("stty -echo; export -n PS1; cd")

    def read_to_prompt(self):
        text, end = "", time.monotonic() + HANGS_S
        while not (prompt := PROMPT.search(text)):
            assert time.monotonic() < end, f"{self.name}: the command hangs: {text[-3000:]}"
            if select.select([self.screen], [], [], 1)[0]:
                text += os.read(self.screen, 65536).decode(errors="replace").replace("\r", "")
                for question, answer in ANSWERS.items():
                    if re.search(question + r"\Z", text):
                        os.write(self.screen, answer.encode() + b"\n")
        return int(prompt[1]), text[: prompt.start()]

    def run(self, command, code=0):
        """Gives the output. The command must end with this code."""
        print(f"{self.name}# {command}", flush=True)
        os.write(self.screen, command.encode() + b"\n")
        ended, output = self.read_to_prompt()
        assert ended == code, f"{self.name}: {command}: exit code {ended}:\n{output[-3000:]}"
        for line in output.splitlines()[-14:]:
            print("    " + line[:200])
        return output

    def until(self, command):
        self.run(f"until {{ {command}; }} >/dev/null 2>&1; do sleep 0.2; done")
