// A library for LD_PRELOAD, which lets name resolution and the files of one folder hang, crawl or fail.
//
// The symbolic link $TEST_OUTAGE names the kind of the outage, and is missing while all works. $TEST_OUTAGE_FOLDER is the folder.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <netdb.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static bool outage_is(const char *kind) {
  char current[16] = {0};
  const char *link = getenv("TEST_OUTAGE");
  return link && readlink(link, current, sizeof current - 1) > 0 && strcmp(current, kind) == 0;
}

// Takes as long as the outage demands.
static bool call_fails(void) {
  while (outage_is("hang")) usleep(50000);
  if (outage_is("crawl")) sleep(2);
  return outage_is("fail");
}

int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **found) {
  typeof(getaddrinfo) *original = dlsym(RTLD_NEXT, "getaddrinfo");
  return call_fails() ? EAI_AGAIN : original(name, service, hints, found);
}

int open64(const char *path, int flags, mode_t mode) {
  typeof(open64) *original = dlsym(RTLD_NEXT, "open64");
  const char *folder = getenv("TEST_OUTAGE_FOLDER");
  bool is_in_folder = folder && strstr(path, folder) == path;
  while (is_in_folder && outage_is("folder-hangs")) usleep(50000);
  if (is_in_folder && call_fails()) {
    errno = EIO;
    return -1;
  }
  return original(path, flags, mode);
}
