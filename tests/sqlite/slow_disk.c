// A library for LD_PRELOAD on Linux. It makes syncs as slow as on a network disk, makes them fail,
// and records what a process writes to SQLite's files. It syncs nothing. See slow_disk.ts.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

struct counts {
  uint64_t in_loop;
  uint64_t blocked_us;
  uint64_t outside;
};

static long low_us;
static long high_us;
static struct counts unused;
static struct counts *counts = &unused;
static const char *trace_path;
static int trace = -1;

static void map_counts(const char *path) {
  int file = open(path, O_RDWR | O_CREAT, 0600);
  if (file < 0 || syscall(SYS_ftruncate, file, sizeof unused) < 0) abort();
  counts = mmap(NULL, sizeof unused, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  if (counts == MAP_FAILED) abort();
  close(file);
}

__attribute__((constructor)) static void set_up(void) {
  const char *range = getenv("SLOW_DISK_US");
  const char *counts_path = getenv("SLOW_DISK_COUNTS");
  trace_path = getenv("SLOW_DISK_TRACE");
  if (range) sscanf(range, "%ld-%ld", &low_us, &high_us);
  if (counts_path) map_counts(counts_path);
  if (trace_path) trace = open(trace_path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
}

static int ends_with(const char *text, const char *end) {
  size_t length = strlen(text);
  return length >= strlen(end) && strcmp(text + length - strlen(end), end) == 0;
}

// Finds the path of a database or its log, and adds a short ending. Returns 0 for any other file.
static int path_of(int file, char path[PATH_MAX], const char *ending) {
  char link[32];
  snprintf(link, sizeof link, "/proc/self/fd/%d", file);
  ssize_t length = readlink(link, path, PATH_MAX - 16);
  if (length < 0) return 0;
  path[length] = 0;
  if (!ends_with(path, ".sqlite") && !ends_with(path, ".sqlite-wal")) return 0;
  strcat(path, ending);
  return 1;
}

// Appends an event of a database or its log, in one write: "kind thread length path\n" and bytes.
static void record(const char *kind, int file, const void *bytes, size_t length) {
  char path[PATH_MAX];
  if (trace < 0 || !path_of(file, path, "")) return;
  char head[PATH_MAX + 64];
  size_t head_length = snprintf(head, sizeof head, "%s %d %zu %s\n", kind, gettid(), length, path);
  struct iovec parts[] = {{head, head_length}, {(void *)bytes, length}};
  if (writev(trace, parts, 2) < 0) abort();
}

// A process asks for a fault by creating the file "<trace>.<pid>.<fault>".
static int has_fault(const char *fault, int (*ask)(const char *path)) {
  if (trace < 0) return 0;
  char path[PATH_MAX];
  snprintf(path, sizeof path, "%s.%d.%s", trace_path, getpid(), fault);
  return ask(path) == 0;
}

static int look_for(const char *path) { return access(path, F_OK); }

static void wait_for_disk(void) {
  long us = low_us + random() % (high_us - low_us + 1);
  if (gettid() == getpid()) {
    counts->in_loop++;
    counts->blocked_us += us;
  } else {
    __atomic_add_fetch(&counts->outside, 1, __ATOMIC_RELAXED);
  }
  struct timespec left = {us / 1000000, us % 1000000 * 1000};
  while (us > 0 && nanosleep(&left, &left) < 0 && errno == EINTR) {}
}

// Linux also reports a failed sync once to each other descriptor that is open for the file. Here
// that holds for the processes that ask for no faults. The file "<path>.errors" has a byte for each.
static int has_failed_here;
static off_t errors_seen[1024];

static void note_failure(int file) {
  char path[PATH_MAX];
  has_failed_here = 1;
  if (!path_of(file, path, ".errors")) return;
  int errors = open(path, O_WRONLY | O_APPEND | O_CREAT, 0600);
  if (write(errors, "!", 1) != 1) abort();
  close(errors);
}

static int has_failed_elsewhere(int file) {
  char path[PATH_MAX];
  struct stat errors;
  if (has_failed_here || file >= 1024 || !path_of(file, path, ".errors")) return 0;
  if (stat(path, &errors) < 0 || errors.st_size == errors_seen[file]) return 0;
  errors_seen[file] = errors.st_size;
  return 1;
}

// Decides and records the outcome of a sync, in one step for all processes.
static int has_succeeded(int file) {
  if (trace < 0) return 1;
  flock(trace, LOCK_EX);
  int succeeds = 0;
  if (has_fault("fail", look_for) || has_fault("fail-once", unlink)) {
    note_failure(file);
    record("failed", file, NULL, 0);
  } else if (!has_failed_elsewhere(file)) {
    succeeds = 1;
    record("synced", file, NULL, 0);
  }
  flock(trace, LOCK_UN);
  return succeeds;
}

int fsync(int file) {
  record("syncing", file, NULL, 0);
  do wait_for_disk();
  while (gettid() != getpid() && has_fault("hang", look_for)); // never on the event loop
  if (has_succeeded(file)) return 0;
  errno = EIO;
  return -1;
}

int fdatasync(int file) { return fsync(file); }

ssize_t pwrite64(int file, const void *bytes, size_t length, off64_t offset) {
  ssize_t written = syscall(SYS_pwrite64, file, bytes, length, offset);
  if (written > 0) record("write", file, bytes, written);
  return written;
}

ssize_t pwrite(int file, const void *bytes, size_t length, off_t offset) {
  return pwrite64(file, bytes, length, offset);
}

int ftruncate64(int file, off64_t length) {
  int result = syscall(SYS_ftruncate, file, length);
  if (result == 0 && length == 0) record("emptied", file, NULL, 0);
  return result;
}

int ftruncate(int file, off_t length) { return ftruncate64(file, length); }
