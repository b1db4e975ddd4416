/* sandbox.c: see sandbox.h. */
#include "broker/tool/drill/sandbox.h"

#include "broker/base/address.h"
#include "broker/base/directory.h"
#include "broker/tool/tool_daemon.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define DATA_PATH (PATH_MAX + 16)

const char *const sandbox_foreign_variables[] = {
    "HOLDFASTD_",     "HOLDFAST_CLUSTER=", "HOLDFAST_TLS",   "HOLDFAST_TOKEN",
    "HOLDFAST_USER=", "HOLDFAST_PASSWORD", "NOTIFY_SOCKET=", NULL};

static bool reserve(struct sandbox *s, char address[SANDBOX_ADDRESS])
{
    char why[128];

    (void)snprintf(address, SANDBOX_ADDRESS, "127.0.0.1:0");
    return address_reserve(address, why, sizeof why) == HF_OK ||
           journal_doubt(s->journal, "cannot find a free port on 127.0.0.1: %s", why);
}

static void data_path(const struct sandbox *s, unsigned node, char path[DATA_PATH])
{
    (void)snprintf(path, DATA_PATH, "%s/node%u", s->janitor.directory, node);
}

static bool start(struct sandbox *s, struct process *p, char *const *argv)
{
    int error =
        process_start(p, &(struct process_setup){.path = argv[0],
                                                 .argv = argv,
                                                 .drop = sandbox_foreign_variables,
                                                 .janitor = &s->janitor});

    return error == 0 ||
           journal_doubt(s->journal, "cannot start %s: %s", argv[0], strerror(error));
}

bool sandbox_start(struct sandbox *s, unsigned node)
{
    struct sandbox_node *n = &s->nodes[node - 1];
    char id[16];
    char data[DATA_PATH];
    char peers[SANDBOX_NODES * (SANDBOX_ADDRESS + 4)];
    /* clang-format off */
    char *argv[] = {s->program, "--node-id", id, "--data", data, "--cluster", "drill",
                    "--listen", n->listen, "--peer-listen", n->peer_listen,
                    "--http-listen", "off", "--peers", peers, "--bootstrap",
                    "--disk-refuse-bytes", "16MiB", "--disk-stop-bytes", "4MiB", NULL};
    /* clang-format on */

    (void)snprintf(id, sizeof id, "%u", node);
    (void)snprintf(peers, sizeof peers, "1@%s,2@%s,3@%s", s->nodes[0].relay,
                   s->nodes[1].relay, s->nodes[2].relay);
    data_path(s, node, data);
    if (!links_open(s->links, node, n->relay, n->peer_listen)) {
        return journal_doubt(s->journal, "cannot listen on %s: %s", n->relay,
                             strerror(errno));
    }
    return start(s, &n->process, argv);
}

bool sandbox_open(struct sandbox *s, struct journal *journal)
{
    int error;

    s->journal = journal;
    s->program = tool_daemon_find("holdfastd");
    if (s->program == NULL) {
        return journal_doubt(journal,
                             "--local needs holdfastd, which is neither in the "
                             "same directory as holdfast nor on PATH: install it");
    }
    error = janitor_start(&s->janitor);
    if (error != 0) {
        return journal_doubt(journal,
                             "cannot create %s: %s: set TMPDIR to another place",
                             s->janitor.directory, strerror(error));
    }
    s->links = links_start();
    if (s->links == NULL) {
        return journal_doubt(journal, "cannot start a thread");
    }
    for (struct sandbox_node *n = s->nodes; n < s->nodes + SANDBOX_NODES; n++) {
        size_t len = strlen(s->cluster);

        if (!reserve(s, n->listen) || !reserve(s, n->peer_listen) ||
            !reserve(s, n->relay)) {
            return false;
        }
        (void)snprintf(s->cluster + len, sizeof s->cluster - len, "%s%.32s",
                       len > 0 ? "," : "", n->listen);
    }
    for (unsigned node = 1; node <= SANDBOX_NODES; node++) {
        if (!sandbox_start(s, node)) {
            return false;
        }
    }
    return true;
}

bool sandbox_start_gateway(struct sandbox *s)
{
    char *program = tool_daemon_find("holdfast-gateway");
    /* clang-format off */
    char *argv[] = {program, "--cluster", s->cluster, "--http-listen", s->gateway_listen,
                    "--grpc-listen", "off", NULL};
    /* clang-format on */
    bool ok = reserve(s, s->gateway_listen);

    if (program == NULL) {
        journal_warn(s->journal,
                     "holdfast-gateway is not installed, so the worker cannot "
                     "use SQS or HTTP");
    } else if (ok) {
        ok = start(s, &s->gateway, argv);
    }
    free(program);
    return ok;
}

bool sandbox_gateway_is_starting(struct sandbox *s)
{
    return process_runs(&s->gateway) && !address_is_listening(s->gateway_listen);
}

void sandbox_kill(struct sandbox *s, unsigned first, unsigned last)
{
    for (unsigned node = first; node <= last; node++) {
        links_close(s->links, node);
        process_signal(&s->nodes[node - 1].process, SIGKILL);
    }
    for (unsigned node = first; node <= last; node++) {
        process_kill(&s->nodes[node - 1].process);
    }
}

void sandbox_freeze(struct sandbox *s, unsigned node, bool frozen)
{
    process_signal(&s->nodes[node - 1].process, frozen ? SIGSTOP : SIGCONT);
}

bool sandbox_wipe(struct sandbox *s, unsigned node)
{
    char data[DATA_PATH];

    data_path(s, node, data);
    return directory_remove(data) ||
           journal_doubt(s->journal, "cannot remove %s: %s", data, strerror(errno));
}

static void check_process(struct sandbox *s, struct process *p, const char *name,
                          bool is_failure)
{
    char end[PROCESS_END_TEXT];

    if (p->pid != 0 && !process_runs(p)) {
        (is_failure ? journal_fail : journal_doubt)(s->journal, "%s %s unexpectedly",
                                                    name, process_end_text(p, end));
        process_print_output(p, s->journal->out, name);
        process_kill(p);
    }
}

void sandbox_check(struct sandbox *s, bool has_served)
{
    for (unsigned node = 1; node <= SANDBOX_NODES; node++) {
        char name[24];

        (void)snprintf(name, sizeof name, "node %u", node);
        check_process(s, &s->nodes[node - 1].process, name, has_served);
    }
    check_process(s, &s->gateway, "the gateway", false);
}

void sandbox_close(struct sandbox *s)
{
    process_kill(&s->gateway);
    if (s->links != NULL) {
        sandbox_kill(s, 1, SANDBOX_NODES);
    }
    links_stop(s->links);
    janitor_finish(&s->janitor);
    free(s->program);
    *s = (struct sandbox){0};
}
