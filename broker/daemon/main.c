/* main.c: holdfastd: read the options, run the node. */
#include "broker/base/certificates.h"
#include "broker/daemon/archive/command.h"
#include "broker/daemon/archive/replay.h"
#include "broker/daemon/config.h"
#include "broker/daemon/crash.h"
#include "broker/daemon/dev_ports.h"
#include "broker/base/heap.h"
#include "broker/base/log.h"
#include "broker/base/service_manager.h"
#include "broker/daemon/offline.h"
#include "broker/daemon/server.h"
#include "broker/daemon/threads.h"
#include "broker/base/streams.h"
#include "proto/status.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* The systemd units of all releases run --check-config before each start. A node whose clients
 * tolerate a fault of its certificate must still start, so that check only warns. */
static int check_certificates(const struct config *config, struct config_error *error)
{
    struct certificates certificates;
    int rc = certificates_load(config_certificates(config), NULL, &certificates, error);

    if (rc != HF_OK) {
        return rc;
    }
    if (!service_manager_is_parent()) {
        rc = certificates_verify(&certificates, error);
    }
    if (rc == HF_OK) {
        certificates_warn(&certificates);
    }
    certificates_done(&certificates);
    return rc;
}

int main(int argc, char **argv)
{
    static struct config config;
    struct config_error error;
    enum config_action action;
    int rc;

    streams_occupy();
    crash_install(REPLAY_AFTER_FAILURE);
    if (argc > 1 && strcmp(argv[1], "--archive") == 0) {
        return archive_command(argc - 2, argv + 2);
    }
    config_init(&config);
    rc = config_args(&config, argc, argv, &action, &error);
    if (rc == HF_OK && action == CONFIG_HELP) {
        config_help(stdout);
        return 0;
    }
    if (rc == HF_OK && action == CONFIG_MAN) {
        config_man(stdout);
        return 0;
    }
    if (rc == HF_OK && action == CONFIG_MAN_FILE) {
        config_man_file(stdout);
        return 0;
    }
    if (rc == HF_OK && action == CONFIG_VERSION) {
        printf("holdfastd %s\n", HOLDFAST_VERSION);
        return 0;
    }
    if (rc == HF_OK && action == CONFIG_CHECK_BACKUP) {
        return offline_check_backup(&config);
    }
    if (rc == HF_OK) {
        rc = dev_ports_choose(&config, &error);
    }
    if (rc == HF_OK) {
        rc = action == CONFIG_RESTORE || action == CONFIG_RESCUE
                 ? config_offline(&config, &error)
                 : config_finish(&config, &error);
    }
    if (rc == HF_OK && action == CONFIG_CHECK) {
        rc = check_certificates(&config, &error);
    }
    if (rc != HF_OK) {
        log_fatal(error.what, error.why, error.remedy);
        return 2;
    }
    if (action == CONFIG_CHECK) {
        if (config.temporary_data) {
            rmdir(config.data);
        }
        printf("holdfastd: the configuration is valid\n");
        config_tell(&config, stdout);
        return 0;
    }
    if (action == CONFIG_RESTORE) {
        return offline_restore(&config);
    }
    if (action == CONFIG_RESCUE) {
        crash_install(RAFTLOG_AFTER_RESCUE_FAILURE);
        return offline_rescue(&config);
    }
    crash_install(RAFTLOG_AFTER_FAILURE);
    heap_configure();
    heap_share_among_threads();
    if (!threads_prepare()) {
        fprintf(stderr, "holdfast: cannot start the threads of a node: raise the limit on "
                        "threads (ulimit -u, or TasksMax in systemd), or free some memory\n");
        return 1;
    }
    return server_run(&config, argc, argv);
}
