// Adds 1 ms to each sync of a process that loads this library with LD_PRELOAD.
#define _GNU_SOURCE
#include <sys/syscall.h>
#include <unistd.h>

static int delayed(long call, int file) {
    usleep(1000);
    return (int)syscall(call, file);
}

int fsync(int file) { return delayed(SYS_fsync, file); }
int fdatasync(int file) { return delayed(SYS_fdatasync, file); }
