/** Wall clocks for node processes that a test can step. */
import { execFileSync } from 'node:child_process'
import { truncateSync, writeFileSync } from 'node:fs'
import type { NodeProcess } from '../../support/servers/node-process.js'
import type { Site } from '../../support/servers/site.js'

/** For the options of a test. */
export const skip = (process.platform !== 'linux' || process.arch !== 'x64') && 'preloads a library'

/** Preloaded into a node, it puts the wall clock ahead by as many seconds as the file CLOCK has bytes. */
const CLOCK_LIBRARY = `#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
int clock_gettime(clockid_t id, struct timespec *at) {
  static int (*real)(clockid_t, struct timespec *);
  if (!real) real = dlsym(RTLD_NEXT, "clock_gettime");
  struct stat file;
  int result = real(id, at);
  if (id == CLOCK_REALTIME && !stat(getenv("CLOCK"), &file)) at->tv_sec += file.st_size;
  return result;
}`

/** Has to precede the start of the nodes. Each clock is then ahead by its number of seconds. */
export function giveClocks(site: Site, aheadSeconds: readonly number[]): void {
  const library = site.path('clock.so')
  execFileSync('cc', ['-shared', '-fPIC', '-o', library, '-xc', '-'], { input: CLOCK_LIBRARY })
  for (const [index, node] of site.nodes.entries()) {
    node.env = { ...node.env, LD_PRELOAD: library, CLOCK: site.path(`${index}.clock`) }
    writeFileSync(node.env['CLOCK']!, '')
    setAhead(node, aheadSeconds[index]!)
  }
}

export function setAhead(node: NodeProcess, seconds: number): void {
  truncateSync(node.env['CLOCK']!, seconds)
}
