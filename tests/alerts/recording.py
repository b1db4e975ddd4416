"""Scrapes real processes, and lets promtool evaluate the shipped alerts on those scrapes. README.md explains the clock."""

import bisect
import dataclasses
import http.client
import json
import re
import ssl
import subprocess
import tempfile
import threading
import time
import urllib.request

from support import PATIENCE, ROOT, authorization, until

RULES = ROOT / "deploy/monitoring/alerts.yml"
NAMES = "|".join(set(re.findall(r"holdfast_\w+", RULES.read_text())))
SAMPLE = re.compile(rf"^({NAMES})(?:\{{(.*)\}})? (\S+)$", re.MULTILINE)
AGES = re.compile(r"holdfast_queue_oldest_\w+_seconds\{")
DATES = re.compile(r"holdfast_\w+_(complete|stored|expires|deletion)_seconds\{")
PAUSE_SECONDS = 0.4  # between two rounds of scrapes
# A gateway's certificate is the test's own, and some are invalid on purpose.
TLS = ssl.create_default_context()
TLS.check_hostname, TLS.verify_mode = False, ssl.CERT_NONE
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=TLS))


class Clock:
    """Maps Unix time to the seconds that Prometheus has seen. It can run fast, but it never jumps."""

    def __init__(self) -> None:
        self.changes = [(time.time(), 0.0, 1.0)]  # From this Unix time, which shows as that second, at that speed.

    def set_speed(self, speed: float) -> None:
        now = time.time()
        self.changes.append((now, self.at(now), speed))

    def at(self, unix: float) -> float:
        index = max(bisect.bisect_right(self.changes, (unix,)) - 1, 0)
        since, shown, speed = self.changes[index]
        return shown + (unix - since) * speed


@dataclasses.dataclass
class Round:
    """One scrape of every target. `samples` has the series, with the labels that Prometheus adds."""

    began: float
    samples: dict[str, float]


def scrape(url: str, job: str) -> dict[str, float]:
    target = f'job="{job}",instance="{url.split("//")[1]}"'
    try:
        with OPENER.open(urllib.request.Request(f"{url}/metrics", headers=authorization()), timeout=10) as response:
            text = response.read().decode()
    except (OSError, http.client.HTTPException):
        return {f"up{{{target}}}": 0}
    samples = {f"{name}{{{target},{labels}}}": float(value) for name, labels, value in SAMPLE.findall(text)}
    return {f"up{{{target}}}": 1, **samples}


class Recording:
    def __init__(self, targets: dict[str, str]) -> None:
        """`targets` has the job of each URL. A test may change it at any time."""
        self.targets = targets
        self.clock = Clock()
        self.rounds: list[Round] = []
        self.claims: list[tuple[float, str, bool]] = []
        self.step = 15  # Seconds between two samples, and between two evaluations of the rules.
        self.ended = threading.Event()
        self.thread = threading.Thread(target=self.record)
        self.thread.start()

    def record(self) -> None:
        pause = 0.0
        while not self.ended.wait(pause):
            began, samples = time.time(), {}
            for url, job in list(self.targets.items()):
                samples |= scrape(url, job)
            self.rounds.append(Round(began, samples))
            pause = PAUSE_SECONDS

    def stop(self) -> None:
        self.ended.set()
        self.thread.join()

    def fresh_samples(self) -> dict[str, float]:
        now = time.time()
        until(lambda: self.rounds and self.rounds[-1].began > now, "a round of scrapes", interval=0.05)
        return self.rounds[-1].samples

    def watch(self, shown_seconds: float, real_seconds: float) -> None:
        """The rules see the next real seconds as that many."""
        self.fresh_samples()
        self.clock.set_speed(shown_seconds / real_seconds)
        end = time.time() + real_seconds
        # The end is fixed beforehand, so that a late wake-up adds no hours.
        self.clock.changes.append((end, self.clock.at(end), 1.0))
        time.sleep(real_seconds)
        self.fresh_samples()

    def now(self) -> int:
        """The time of the last evaluation."""
        return int(self.clock.at(time.time())) // self.step * self.step

    def claim(self, query: str, has_result: bool) -> None:
        """`evaluate` will check whether this query has a result now."""
        self.claims.append((self.now(), query, has_result))

    def shown_value(self, series: str, value: float, scraped: float) -> float:
        if AGES.match(series):
            return self.clock.at(scraped) - self.clock.at(scraped - value)
        if DATES.match(series) and value > 0:
            return self.clock.at(min(value, scraped)) + max(value - scraped, 0)
        return value

    def input_series(self) -> list[dict[str, str]]:
        """Each step has the values of the latest round. A series that a round lacks is stale, as in Prometheus."""
        times = [self.clock.at(one.began) for one in self.rounds]
        steps = range(0, self.now() + 1, self.step)
        chosen = [self.rounds[max(bisect.bisect_right(times, step) - 1, 0)] for step in steps]
        result = []
        for series in {series for one in chosen for series in one.samples}:
            values = ["_"]
            for one in chosen:
                if series in one.samples:
                    values.append(f"{self.shown_value(series, one.samples[series], one.began):.3f}")
                else:
                    values.append("_" if values[-1] in ("_", "stale") else "stale")
            result.append({"series": series, "values": " ".join(values[1:])})
        return result

    def evaluate(self) -> str:
        """Returns promtool's report of the claims that are false, or nothing."""
        self.stop()
        queries = [
            {
                "eval_time": f"{when}s",
                "expr": f"group({query})" if has_result else query,
                "exp_samples": [{"labels": "{}", "value": 1}] if has_result else [],
            }
            for when, query, has_result in self.claims
        ]
        interval = f"{self.step}s"
        case = {"interval": interval, "input_series": self.input_series(), "promql_expr_test": queries}
        with tempfile.NamedTemporaryFile("w", suffix=".yml") as file:
            json.dump({"rule_files": [str(RULES)], "evaluation_interval": interval, "tests": [case]}, file)
            file.flush()
            line = ["promtool", "test", "rules", file.name]
            done = subprocess.run(line, capture_output=True, text=True, timeout=5 * PATIENCE)
        return "" if done.returncode == 0 else f"promtool exited with {done.returncode}:\n{done.stdout}{done.stderr}"
