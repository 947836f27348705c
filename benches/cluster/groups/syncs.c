// Preloaded into a node: counts its syncs, and blocks them on request, as a stalled disk does. The
// benchmark shares both numbers through the file SYNCS_FILE. It is in C because Rust needs `unsafe`
// to replace a function of libc.

#define _GNU_SOURCE
#include <fcntl.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

static struct {
    _Atomic uint64_t count, is_stalled;
} *shared;

__attribute__((constructor)) static void map(void) {
    const char *path = getenv("SYNCS_FILE");
    int fd = path ? open(path, O_RDWR | O_CLOEXEC) : -1;
    shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (shared == MAP_FAILED) {
        perror("SYNCS_FILE");
        abort();
    }
    close(fd);
}

static int counted(long call, int fd) {
    while (shared->is_stalled) {
        usleep(10000);
    }
    shared->count++;
    return syscall(call, fd);
}

int fsync(int fd) { return counted(SYS_fsync, fd); }

int fdatasync(int fd) { return counted(SYS_fdatasync, fd); }
