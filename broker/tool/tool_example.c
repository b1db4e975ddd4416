/* tool_example.c: the examples. An example belongs to the command that it runs. They
 * are not in the command table because some rows of that table are generated. */
#include "broker/tool/tool_example.h"

#include <string.h>

#define PROGRAM "holdfast "

static const char *const examples[] = {
    "holdfast queue create mail lease=1m max_failures=5",
    "holdfast queue set mail retention=4d",
    "holdfast queue show mail",
    "holdfast queue list",
    "holdfast queue delete mail --force",
    "holdfast queue purge mail --state parked",
    "holdfast queue move mail mail-v2 --wait 1m",
    "holdfast queue pause mail --mode receive --reason 'database upgrade'",
    "holdfast queue resume mail",
    "holdfast send mail 'hello' --delay 10m --key order-17",
    "seq 1000 | holdfast send mail --lines",
    "holdfast receive mail --max 10 --wait 1s",
    "holdfast ack mail \"$RECEIPT\"",
    "holdfast extend mail \"$RECEIPT\" 5m",
    "holdfast release mail \"$RECEIPT\" --delay 30s",
    "holdfast fail mail \"$RECEIPT\" --reason 'SMTP timeout'",
    "holdfast reject mail \"$RECEIPT\" --reason 'invalid address'",
    "holdfast park mail \"$RECEIPT\" --reason 'needs review'",
    "holdfast kick mail --count 10",
    "holdfast reclaim mail --consumer web-1:4711",
    "holdfast explain mail --key order-17",
    "holdfast failed list mail",
    "holdfast failed retry mail --error 'SMTP timeout'",
    "holdfast failed delete mail --all",
    "echo '{\"do\": \"send\", \"queue\": \"mail\", \"body\": \"hello\"}' | holdfast tx",
    "holdfast peek mail --state leased",
    "holdfast schedule list mail --limit 20",
    "holdfast schedule count mail --bucket 1h",
    "holdfast schedule get mail --key order-17",
    "holdfast schedule cancel mail --key order-17",
    "holdfast schedule reschedule mail --key order-17 --delay 1h",
    "holdfast schedule fire mail --key order-17",
    "holdfast schedule priority mail --key order-17 --priority 1",
    "holdfast recur set mail digest 'send it' --cron '0 8 * * *' --zone UTC",
    "holdfast recur remove mail digest",
    "holdfast recur list mail",
    "holdfast stats mail",
    "holdfast redrive start mail-dead --rate 100",
    "holdfast redrive status \"$REDRIVE_ID\"",
    "holdfast redrive list mail-dead",
    "holdfast redrive pause \"$REDRIVE_ID\"",
    "holdfast redrive resume \"$REDRIVE_ID\"",
    "holdfast redrive cancel \"$REDRIVE_ID\"",
    "holdfast push set hooks https://app.example.org/jobs timeout=1m",
    "holdfast push list",
    "holdfast push show hooks",
    "holdfast push stop hooks",
    "holdfast push resume hooks",
    "holdfast push rotate hooks",
    "holdfast push secret hooks --key-secret-file key-secret.txt",
    "holdfast push remove hooks",
    "holdfast policy set 'mail/*,!*-dead' max_failures=5",
    "holdfast policy remove 'mail/*,!*-dead'",
    "holdfast policy list mail",
    "holdfast apply definitions.json --dry-run",
    "holdfast export > definitions.json",
    "holdfast topic create orders",
    "holdfast topic delete orders --force",
    "holdfast topic label orders owner=billing",
    "holdfast topic list",
    "holdfast topic show orders",
    "holdfast topic subscribe orders mail --filter 'paid || shipped'",
    "holdfast topic subscribe orders mail --where \"region = 'eu'\"",
    "holdfast topic commit orders \"$MESSAGE_ID\"",
    "holdfast topic rollback orders \"$MESSAGE_ID\"",
    "holdfast topic undecided orders",
    "holdfast topic check orders --max 10",
    "holdfast topic set orders --check-interval 1m",
    "holdfast topic unsubscribe orders mail",
    "holdfast group create orders billing --fifo max_failures=5",
    "holdfast group reset orders billing --to 2026-01-01T00:00:00Z",
    "holdfast publish orders 'order 17' --tag paid",
    "holdfast replay mail --from 2026-01-01T00:00:00Z",
    "holdfast worker mail --concurrency 4 --until-empty -- ./send-mail",
    "holdfast user create alice --new-password-file password.txt",
    "holdfast user password alice --new-password-file password.txt",
    "holdfast user disable alice",
    "holdfast user enable alice",
    "holdfast user limit alice --connections 20",
    "holdfast user delete alice",
    "holdfast user list",
    "holdfast user show alice",
    "holdfast user grant alice 'mail/*' send receive",
    "holdfast user revoke alice 'mail/*'",
    "holdfast user token alice ci --expires-in 30d",
    "holdfast user key alice sqs --key-secret-file key-secret.txt",
    "holdfast user revoke-token alice ci",
    "holdfast connection list mail",
    "holdfast connection close \"$CONNECTION_ID\"",
    "holdfast cluster status --check",
    "holdfast cluster digest",
    "holdfast cluster add 4",
    "holdfast cluster promote 4",
    "holdfast cluster remove 4",
    "holdfast cluster transfer 2",
    "holdfast cluster upgrade",
    "holdfast cluster backup monday.backup",
    "holdfast cluster check-backup monday.backup",
    "holdfast cluster restore monday.backup --data restored",
    "holdfast bench --scenario latency --duration 1s",
    "holdfast bench --queues 100 --duration 1s",
    "holdfast bench --connections 32 --inflight 1 --duration 1s",
    "holdfast bench --size 65536 --window 64 --duration 1s",
    "source <(holdfast completion bash)",
};

const char *tool_example(const struct tool_command *command, unsigned n)
{
    size_t len = strlen(command->name);

    for (size_t i = 0; i < sizeof examples / sizeof examples[0]; i++) {
        const char *name = strstr(examples[i], PROGRAM) + strlen(PROGRAM);

        if (strncmp(name, command->name, len) == 0 &&
            (name[len] == ' ' || name[len] == '\0') && n-- == 0) {
            return examples[i];
        }
    }
    return NULL;
}
