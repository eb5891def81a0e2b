// Usage: slow_fsync CONTROL_FILE COUNT_FILE PROGRAM [ARGUMENT...]
//
// Runs PROGRAM under this pid and delays its fsync and fdatasync calls. CONTROL_FILE holds "DELAY_MS PERCENT" and may
// be replaced at any time, which also affects the calls that are waiting. Each delayed call adds a byte to COUNT_FILE.
//
// A seccomp notification blocks only the calling thread and, unlike LD_PRELOAD, also works for Go programs.
#define _GNU_SOURCE
#include <fcntl.h>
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
#include <time.h>
#include <unistd.h>

enum { POLL_MS = 50 };
struct fault { long delay_ms, percent; };
static const char *control_path;
static int listener;

static void fail(const char *what) {
  perror(what);
  exit(2);
}

static struct fault read_fault(void) {
  struct fault fault;
  FILE *file = fopen(control_path, "r");
  if (!file || fscanf(file, "%ld %ld", &fault.delay_ms, &fault.percent) != 2) fail(control_path);
  fclose(file);
  return fault;
}

static long now_ms(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static void resume(__u64 id) {
  struct seccomp_notif_resp response = {.id = id, .flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE};
  ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &response);
}

static void *resume_later(void *id) {
  for (long start_ms = now_ms(), left_ms; (left_ms = start_ms + read_fault().delay_ms - now_ms()) > 0;) {
    usleep(1000 * (left_ms < POLL_MS ? left_ms : POLL_MS));
  }
  resume((__u64)id);
  return NULL;
}

int main(int argc, char **argv) {
  if (argc < 4) return 2;
  control_path = argv[1];
  struct sock_filter code[] = {
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fsync, 2, 0),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fdatasync, 1, 0),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
  };
  struct sock_fprog filter = {sizeof code / sizeof *code, code};
  // Like a real fsync, a waiting call is not interrupted by signals.
  int flags = SECCOMP_FILTER_FLAG_NEW_LISTENER | SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV;
  prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
  listener = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags, &filter);
  if (listener < 0) fail("seccomp (needs Linux 5.19)");

  pid_t program = getpid(), supervisor = fork();
  if (supervisor < 0) fail("fork");
  prctl(PR_SET_PDEATHSIG, SIGKILL); // neither process outlives the run
  if (supervisor > 0) {
    execvp(argv[3], argv + 3);
    fail(argv[3]);
  }
  if (getppid() != program) return 0;

  int count_file = open(argv[2], O_WRONLY | O_APPEND);
  srand(program);
  for (;;) {
    struct seccomp_notif call = {0};
    if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &call) < 0) continue;
    struct fault fault = read_fault();
    if (fault.delay_ms == 0 || rand() % 100 >= fault.percent) {
      resume(call.id);
      continue;
    }
    pthread_t thread;
    if (write(count_file, ".", 1) != 1) fail(argv[2]);
    if (pthread_create(&thread, NULL, resume_later, (void *)call.id) != 0) fail("pthread_create");
    pthread_detach(thread);
  }
}
