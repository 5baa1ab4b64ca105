/* Preloaded in place of a cluster's DNS: a name is a file in $POD_NAMES that holds its address. No other name resolves. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>

int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **found) {
  char path[4096], address[64];
  snprintf(path, sizeof path, "%s/%s", getenv("POD_NAMES"), name ? name : "");
  FILE *file = fopen(path, "re");
  if (file) {
    if (fscanf(file, "%63s", address) == 1) name = address;
    fclose(file);
  }
  struct addrinfo numeric = {.ai_flags = AI_NUMERICHOST, .ai_socktype = hints ? hints->ai_socktype : 0};
  return ((typeof(&getaddrinfo))dlsym(RTLD_NEXT, "getaddrinfo"))(name, service, &numeric, found);
}
