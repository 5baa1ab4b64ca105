# shellcheck shell=bash
# How .ci/run and .ci/full run their steps and report them. A failed step does not end the run, so that one run shows
# every failure.

results=$(mktemp -d)
trap 'rm -rf "$results"' EXIT
# A step that handles Ctrl+C itself would only count as failed.
trap 'exit 130' INT

unset ROCKETMQ_TEST_ADDON

# need WHAT COMMAND...: ends the run unless the command works.
need() {
  local what=$1
  shift
  "$@" >/dev/null 2>&1 && return
  echo "$0: $what is needed: '$*' does not work here" >&2
  exit 1
}

need_build_tools() {
  need 'Node.js 26 or later' node -e 'process.exit(process.versions.node.split(".")[0] >= 26 ? 0 : 1)'
  need npm npm --version
  need cargo cargo --version
}

minutes() { printf '%d:%02d' $(($1 / 60)) $(($1 % 60)); }

# step COMMAND...: runs it, and records its time and outcome.
step() {
  local began=$SECONDS outcome=passed output
  output=$(mktemp -p "$results")
  printf '\n=== %s (at %s)\n' "$*" "$(minutes $began)"
  if ! "$@" </dev/null 2>&1 | tee "$output"; then
    outcome=FAILED
    printf '\n=== the last lines of %s\n%s\n' "$*" "$(tail -n 120 "$output")" >>"$results/failures"
  fi
  printf '%7s  %s  %s\n' "$(minutes $((SECONDS - began)))" $outcome "$*" >>"$results/steps"
}

# side_by_side FIRST SECOND: runs two functions at once. The output of the second follows when both have ended.
side_by_side() {
  # Unlike a job, both sides of a pipe end at Ctrl+C.
  "$2" >"$results/second" 2>&1 | {
    "$1"
    printf '\n=== the steps that run beside those\n'
  }
  cat "$results/second"
}

has_failed() { [ -e "$results/failures" ]; }

# Ends the run with its summary. The failures are repeated, because a long log is often cut in the middle.
finish() {
  if has_failed; then cat "$results/failures"; fi
  printf '\n=== summary, in minutes\n'
  cat "$results/steps"
  printf '%7s  in all\n' "$(minutes $SECONDS)"
  if has_failed; then exit 1; fi
  exit 0
}
