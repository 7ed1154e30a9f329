/* For LD_PRELOAD. Each sync waits for the milliseconds in the file that SYNC_DELAY_FILE names. The file is read again
   meanwhile, so a lower number ends a stall. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { STEP_MS = 10 };

static long delay_ms(void) {
    long ms = 0;
    FILE *file = fopen(getenv("SYNC_DELAY_FILE"), "re");
    if (!file) return 0;
    if (fscanf(file, "%ld", &ms) != 1) ms = 0;
    fclose(file);
    return ms;
}

static int delayed(const char *name, int descriptor) {
    for (long waited_ms = 0; waited_ms < delay_ms(); waited_ms += STEP_MS) usleep(STEP_MS * 1000);
    int (*sync)(int) = (int (*)(int))dlsym(RTLD_NEXT, name);
    return sync(descriptor);
}

int fsync(int descriptor) { return delayed("fsync", descriptor); }
int fdatasync(int descriptor) { return delayed("fdatasync", descriptor); }
