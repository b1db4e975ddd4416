/* dev_gateway.c: see dev_gateway.h. */
#include "broker/daemon/dev_gateway.h"

#include "broker/base/installed.h"
#include "broker/base/log.h"
#include "proto/secret.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/pidfd.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#define END_MS 2000

#define ALLOW_FILE  "push-allow"
#define SECRET_FILE "push-secret"
#define FILE_BYTES  (PATH_MAX + 16)
#define ALLOW_LOOPBACK                                                                 \
    "# Which queues may be pushed to which URLs. SIGHUP to the gateway reads it "      \
    "again.\n"                                                                         \
    "* http://127.0.0.1:* addresses=127.0.0.1\n"                                       \
    "* http://localhost:* addresses=127.0.0.1,::1\n"                                   \
    "* http://[::1]:* addresses=::1\n"

/* Create the file with this text, unless it exists, so that the user's edits survive a restart. */
static bool write_once(const char *folder, const char *name, const char *text,
                       char path[FILE_BYTES])
{
    struct stat st;
    bool written;
    int fd;

    (void)snprintf(path, FILE_BYTES, "%s/%s", folder, name);
    if (stat(path, &st) == 0 && st.st_size > 0) {
        return true;
    }
    fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    written = fd >= 0 && write(fd, text, strlen(text)) == (ssize_t)strlen(text);
    if (!written) {
        log_line(LOG_WARN, "server", "the gateway will not push: %s: %s", path,
                 strerror(errno));
    }
    if (fd >= 0) {
        (void)close(fd); /* the gateway reports a file that it cannot read */
    }
    return written;
}

static bool write_push_files(const char *folder, char allow[FILE_BYTES],
                             char secret[FILE_BYTES])
{
    uint8_t random[SECRET_HASH_BYTES];
    char text[HEX_BYTES(sizeof random)];

    if (!secret_random(random, sizeof random)) {
        return false;
    }
    (void)encoding_to_hex(slice_of(random, sizeof random), text);
    return write_once(folder, ALLOW_FILE, ALLOW_LOOPBACK, allow) &&
           write_once(folder, SECRET_FILE, text, secret);
}

/* This runs in the child after a fork of a process with threads, so it may use only
 * async-signal-safe calls. */
static void become_gateway(char *const argv[], pid_t parent)
{
    sigset_t none;

    (void)sigemptyset(&none);
    (void)sigprocmask(SIG_SETMASK, &none, NULL);
    (void)prctl(PR_SET_PDEATHSIG, SIGINT);
    /* If the node exited before the prctl call, no signal would come, so the gateway must not
     * start. */
    if (getppid() == parent) {
        (void)execv(argv[0], argv);
    }
    _exit(127);
}

pid_t dev_gateway_start(struct config *config)
{
    char path[PATH_MAX];
    char allow[FILE_BYTES];
    char secret[FILE_BYTES];
    char mns_cert[FILE_BYTES];
    char mns_key[FILE_BYTES];
    char *argv[26] = {path, "--cluster", config->advertise, "--http-listen",
                      config->gateway_listen};
    char **more = argv + 5;
    pid_t parent = getpid();
    pid_t gateway;

    if (!config->dev || strcmp(config->gateway_listen, "off") == 0) {
        return 0;
    }
    if (config->tls_cert[0] != '\0' || !installed_program("holdfast-gateway", path)) {
        log_line(LOG_INFO, "server", "not starting a gateway: %s",
                 config->tls_cert[0] != '\0' ? "it would need the CA certificate for "
                                               "tls-cert"
                                             : "holdfast-gateway was not found next "
                                               "to this program");
        return 0;
    }
    /* With chosen ports, stdout is reserved for the line that reports them. */
    if (!config->ports_chosen) {
        *more++ = "--hints";
    } else if (config->grpc_listen[0] != '\0') {
        *more++ = "--grpc-listen";
        *more++ = config->grpc_listen;
    }
    if (config->beanstalk_listen[0] != '\0' || !config->auth) {
        *more++ = "--beanstalk-listen";
        *more++ = config->beanstalk_listen[0] != '\0' ? config->beanstalk_listen
                                                      : "127.0.0.1:11300";
    }
    if (config->allow_host[0] != '\0') {
        *more++ = "--allow-host";
        *more++ = config->allow_host;
    }
    if (config->remoting_listen[0] == '\0') {
        *more++ = "--optional-ports";
    }
    *more++ = "--auto-create-topics";
    *more++ = "--remoting-listen";
    *more++ =
        config->remoting_listen[0] != '\0' ? config->remoting_listen : "127.0.0.1:9876";
    if (write_push_files(config->data, allow, secret)) {
        *more++ = "--push-allow";
        *more++ = allow;
        *more++ = "--push-secret-file";
        *more++ = secret;
        (void)snprintf(mns_cert, sizeof mns_cert, "%s/mns-cert.pem", config->data);
        (void)snprintf(mns_key, sizeof mns_key, "%s/mns-key.pem", config->data);
        *more++ = "--mns-signing-cert";
        *more++ = mns_cert;
        *more++ = "--mns-signing-key";
        *more++ = mns_key;
        *more++ = "--mns-signing-create";
    }
    gateway = fork();
    if (gateway == 0) {
        become_gateway(argv, parent);
    }
    if (gateway < 0) {
        log_line(LOG_WARN, "server", "not starting a gateway: %s", strerror(errno));
        return 0;
    }
    return gateway;
}

void dev_gateway_stop(pid_t gateway)
{
    if (gateway > 0) {
        /* SIGINT stops the gateway without draining its clients. It may have exited already. */
        (void)kill(gateway, SIGINT);
    }
}

void dev_gateway_wait(pid_t gateway)
{
    struct pollfd end = {.events = POLLIN};

    if (gateway <= 0) {
        return;
    }
    end.fd = pidfd_open(gateway, 0);
    if (end.fd < 0 || poll(&end, 1, END_MS) != 1) {
        (void)kill(gateway, SIGKILL);
    }
    /* This cannot fail, because the gateway is our child. */
    (void)waitpid(gateway, NULL, 0);
    if (end.fd >= 0) {
        (void)close(end.fd);
    }
}
