// Preloaded into a node: whenever it syncs a file in the folder DATABASE_DIR, a copy of that file
// goes to SYNCED_DIR. It is in C because Rust needs `unsafe` to replace a function of libc.

#define _GNU_SOURCE
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/syscall.h>
#include <unistd.h>

static void check(int is_ok, const char *path) {
    if (!is_ok) {
        perror(path);
        abort();
    }
}

static void keep(int fd) {
    const char *database = getenv("DATABASE_DIR"), *synced = getenv("SYNCED_DIR");
    char link[32], path[PATH_MAX] = "", copy[PATH_MAX], partial[PATH_MAX];
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    check(readlink(link, path, sizeof path - 1) > 0, link);
    size_t folder = strlen(database);
    if (strncmp(path, database, folder) != 0 || path[folder] != '/') {
        return;
    }
    snprintf(copy, sizeof copy, "%s%s", synced, path + folder);
    snprintf(partial, sizeof partial, "%s%s.partial", synced, path + folder);
    // The writer of SQLite and its thread for checkpoints may sync one file at the same time.
    static pthread_mutex_t turn = PTHREAD_MUTEX_INITIALIZER;
    pthread_mutex_lock(&turn);
    int out = open(partial, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    check(out >= 0, partial);
    // It reads from `fd`, because closing a second descriptor would release the locks of SQLite.
    // Only the WAL, which has no locks, is also synced through one that cannot read.
    int in = (fcntl(fd, F_GETFL) & O_ACCMODE) == O_WRONLY ? open(link, O_RDONLY | O_CLOEXEC) : fd;
    off_t offset = 0;
    ssize_t sent;
    while ((sent = sendfile(out, in, &offset, 1 << 30)) > 0) {
    }
    check(sent == 0 && close(out) == 0 && (in == fd || close(in) == 0), partial);
    // A kill before this line leaves the previous copy: the sync has not returned.
    check(rename(partial, copy) == 0, copy);
    pthread_mutex_unlock(&turn);
}

int fsync(int fd) {
    keep(fd);
    return syscall(SYS_fsync, fd);
}

int fdatasync(int fd) {
    keep(fd);
    return syscall(SYS_fdatasync, fd);
}
