"""The samples as tables in Markdown."""

from statistics import median

from peer.report import cell

from .loads import KINDS_OF_SEND, LIVES, Load, Task, comparison_tasks
from .measure import Sample
from .servers import SYNCED

Samples = dict[Load, dict[Task, list[Sample]]]
Row = dict[str, list[float]]  # the values of each column


def mean_send_ms(samples: list[Sample], senders: int) -> list[float]:
    """Each sender starts its next send as soon as the last is confirmed."""
    return [1000 * senders / sample.rate for sample in samples]


def print_table(title: str, rows: dict[str, Row], compared: bool = True) -> None:
    """Leaves out the rows and columns that were not measured."""
    rows = {name: row for name, row in rows.items() if any(row.values())}
    if not rows:
        return
    first = next(iter(rows.values()))
    columns = [column for column in first if first[column]]
    print(f"\n### {title}\n\n| load | {' | '.join(columns)} |\n{'|---' * (1 + len(columns))}|")
    for name, row in rows.items():
        cells = (cell(row[column], median(first[column]) if compared and row is not first else 0) for column in columns)
        print(f"| {name} | {' | '.join(cells)} |")


def lives_row(samples: list[Sample]) -> Row:
    return {
        "a second": [sample.rate for sample in samples],
        "its CPU, µs": [sample.load_cpu_us for sample in samples],
        "servers' CPU, µs": [sample.servers_cpu_us for sample in samples],
    }


def jobs_row(load: Load, samples: dict[Task, list[Sample]], measurements: list[str]) -> Row:
    one, sends, jobs, starts = (
        samples[task] if name in measurements else [] for name, task in comparison_tasks(load).items()
    )
    return {
        "one send, ms": mean_send_ms(one, 1),
        "sends a second": [sample.rate for sample in sends],
        "jobs a second": [sample.rate for sample in jobs],
        "from send to start, ms": [sample.start_ms for sample in starts],
        "client's CPU for a send, µs": [sample.load_cpu_us for sample in sends],
        "client's CPU for a job, µs": [sample.load_cpu_us for sample in jobs],
        "servers' CPU for a send, µs": [sample.servers_cpu_us for sample in sends],
        "servers' CPU for a job, µs": [sample.servers_cpu_us for sample in jobs],
    }


def print_report(samples: Samples, measurements: list[str], senders: list[int]) -> None:
    print_table("Lives", {load.name: lives_row(tasks.get(LIVES, [])) for load, tasks in samples.items()})
    for language in dict.fromkeys(load.language for load in samples if load.language):
        rows = {
            f"{load.name}, {SYNCED[load.server]}": jobs_row(load, tasks, measurements)
            for load, tasks in samples.items()
            if load.language == language
        }
        print_table(f"Jobs in {language}", rows)
    rows = {
        f"{load.name}, {kind}": {str(number): mean_send_ms(tasks[Task(mode, number)], number) for number in senders}
        for mode, kind in KINDS_OF_SEND.items()
        for load, tasks in samples.items()
        if load.program == "go" and "senders" in measurements
    }
    print_table("Mean time of a send in ms, by the number of senders", rows, compared=False)
