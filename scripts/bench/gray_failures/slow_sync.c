// For LD_PRELOAD: each sync first waits for the number of milliseconds in the file that
// $SYNC_DELAY_FILE names. A change of the file also applies to the syncs that are waiting.
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

#define STEP_MS 50

static int delay_ms(void) {
    char text[16] = {0};
    int control = open(getenv("SYNC_DELAY_FILE"), O_RDONLY);
    if (control < 0) return 0;
    long length = read(control, text, sizeof text - 1);
    close(control);
    return length > 0 ? atoi(text) : 0;
}

static int delayed(long call, int file) {
    for (int waited = 0; waited < delay_ms(); waited += STEP_MS) usleep(STEP_MS * 1000);
    return (int)syscall(call, file);
}

int fsync(int file) { return delayed(SYS_fsync, file); }
int fdatasync(int file) { return delayed(SYS_fdatasync, file); }
