/* The process reads its wall clock from the mapped file CLOCK_FILE, in microseconds since the epoch. */
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

static volatile int64_t *now_micros;

__attribute__((constructor)) static void start(void) {
  const char *name = getenv("CLOCK_FILE");
  int file = name ? open(name, O_RDONLY) : -1;
  void *map = file < 0 ? MAP_FAILED : mmap(NULL, sizeof *now_micros, PROT_READ, MAP_SHARED, file, 0);
  if (map == MAP_FAILED)
    _exit(1); /* fail rather than run with an uncontrolled clock */
  now_micros = map;
}

int gettimeofday(struct timeval *restrict now, void *restrict zone) {
  (void)zone;
  int64_t micros = *now_micros;
  now->tv_sec = micros / 1000000;
  now->tv_usec = micros % 1000000;
  return 0;
}

int clock_gettime(clockid_t clock, struct timespec *now) {
  if (clock != CLOCK_REALTIME)
    return (int)syscall(SYS_clock_gettime, clock, now);
  int64_t micros = *now_micros;
  now->tv_sec = micros / 1000000;
  now->tv_nsec = micros % 1000000 * 1000;
  return 0;
}

time_t time(time_t *now) {
  time_t seconds = *now_micros / 1000000;
  if (now)
    *now = seconds;
  return seconds;
}

/* Valkey 9.1 reads the time once per millisecond and interpolates with the CPU tick counter, unless it cannot confirm
   from /proc/cpuinfo that the counter is stable. */
FILE *fopen64(const char *path, const char *mode) { return strcmp(path, "/proc/cpuinfo") ? fopen(path, mode) : NULL; }
