"""Emits what only a node needs: the logged commands, their functions, and the permission and audit tables."""

from .c_layout import count
from .c_text import c_file, fill, macro
from .model import Log, Member, Operation, Spec
from .output import Output

QUEUE_CHECK = """\
{
    if (queue_find(&m->queues, op->queue) == NULL) {
        return refuse_queue(&m->arena, error, op->queue);
    }
    return HF_OK;
}
"""


def command_row(op: Operation, log: Log) -> str:
    name = op.name.lower()
    records = str(log.records)
    if isinstance(log.records, Member):
        records = f"request->{name}.{count(log.records) or log.records.c_member}"
    space = f"{log.needs_space}(&request->{name})" if isinstance(log.needs_space, str) else str(log.needs_space).lower()
    return f"X({op.name}, {name}, {records}, {space})"


def functions(op: Operation, log: Log) -> str:
    name = op.name.lower()
    parameters = ["struct machine *m", f"const struct op_{name} *op", "struct op_error *error"]
    if log.checks_queue:
        check = fill(f"static inline int check_{name}(", parameters, ")")
        check += QUEUE_CHECK
    else:
        check = fill(f"int check_{name}(", parameters, ");")
    return check + fill(f"void apply_{name}(", ["struct machine *m", "const struct apply *a"], ");")


def access_row(op: Operation) -> str:
    permission = op.permission
    needs = [{"none": "ANYBODY", "prefix": "PREFIX"}.get(name, f"RIGHT_{name.upper()}") for name in permission.needs]
    options = {"SELF": permission.or_self, "OR_ALL": permission.or_all}
    needs += [name for name, is_set in options.items() if is_set]
    row = f"[OP_{op.name}] = {{.needs = {' | '.join(needs)}"
    if target := permission.target:
        row += f", .{'name' if target.type == 'text' else 'number'} = OF({op.name.lower()}.{target.c_member})"
    return row + "},"


def audit_rows(op: Operation) -> list[str]:
    return [f'{{OP_{op.name}, {p.member.field.number}, "{p.present}", "{p.absent}"}},' for p in op.permission.audit]


def emit(spec: Spec) -> list[Output]:
    logged = [(op, op.log) for op in spec.operations if op.log]
    levels = [member.level for record in spec.records for member in record.members]
    level = max(levels + [op.level for op in spec.operations])
    commands = [
        macro("COMMAND_MAP(X)", (command_row(op, log) for op, log in logged)),
        f"/* The highest level that any operation or field needs. */\n#define COMMAND_LEVEL_NEEDED {level}u\n",
    ]
    return [
        c_file("raftlog/command.gen.h", "The logged operations. Include raftlog/command.h.", [], commands),
        c_file(
            "raftlog/machine/apply.gen.h",
            "The two functions of each logged operation. Include raftlog/machine/apply.h.",
            ['"raftlog/rules/refuse.h"', '"raftlog/machine/state.h"'],
            ["struct apply;\n", *(functions(op, log) for op, log in logged)],
        ),
        c_file(
            "broker/daemon/request/access.gen.h",
            "The permission that each operation needs: the rows of the table in access.c.",
            [],
            [macro("ACCESS_ROWS", map(access_row, spec.operations))],
        ),
        c_file(
            "broker/daemon/request/audit.gen.h",
            "How the audit log shows each field of a request: the rows of the table in audit.c.",
            [],
            [macro("AUDIT_ROWS", [row for op in spec.operations for row in audit_rows(op)])],
        ),
    ]
