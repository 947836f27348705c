// `slow_syncs MICROSECONDS PROGRAM ARGUMENT..` becomes the program, and delays each of its syncs.
// It uses a seccomp filter (Linux 5.5), because a preloaded library would miss the syncs of etcd:
// Go does not call libc. It is in C because Rust needs `unsafe` for these calls.

#define _GNU_SOURCE
#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

// This many syncs are delayed at the same time. Further ones wait for a free thread.
enum { THREADS = 8 };

static int listener;
static useconds_t delay;

static void check(int has_failed, const char *what) {
    if (has_failed) {
        perror(what);
        exit(1);
    }
}

static void *delay_syncs(void *unused) {
    static pthread_mutex_t receiving = PTHREAD_MUTEX_INITIALIZER;
    for (;;) {
        struct seccomp_notif call = {0};
        // Without the lock, each sync would wake all threads.
        pthread_mutex_lock(&receiving);
        int result = ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &call);
        pthread_mutex_unlock(&receiving);
        if (result < 0) {
            // ENOENT: a signal has interrupted the sync.
            check(errno != ENOENT && errno != EINTR, "receive a sync");
            continue;
        }
        usleep(delay);
        struct seccomp_notif_resp go = {.id = call.id, .flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE};
        ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &go);
    }
    return unused;
}

int main(int argc, char **argv) {
    if (argc < 3) {
        fputs("usage: slow_syncs MICROSECONDS PROGRAM ARGUMENT..\n", stderr);
        return 2;
    }
    delay = strtoul(argv[1], NULL, 10);
    struct sock_filter rules[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fsync, 2, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fdatasync, 1, 0),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
    };
    struct sock_fprog filter = {sizeof rules / sizeof *rules, rules};
    check(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) < 0, "prctl");
    // Before Linux 5.16, a filter without SPEC_ALLOW turns on mitigations that slow the program.
    unsigned flags = SECCOMP_FILTER_FLAG_NEW_LISTENER | SECCOMP_FILTER_FLAG_SPEC_ALLOW;
    listener = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags, &filter);
    check(listener < 0, "seccomp");

    // The program keeps this process id, by which the benchmark measures and kills it.
    pid_t program = getpid();
    pid_t child = fork();
    check(child < 0, "fork");
    if (child > 0) {
        check(execvp(argv[2], argv + 2) < 0, argv[2]);
    }
    check(prctl(PR_SET_PDEATHSIG, SIGKILL) < 0, "prctl");
    if (getppid() != program) {
        return 0;
    }
    for (int n = 1; n < THREADS; n++) {
        pthread_t thread;
        errno = pthread_create(&thread, NULL, delay_syncs, NULL);
        check(errno != 0, "pthread_create");
    }
    delay_syncs(NULL);
}
