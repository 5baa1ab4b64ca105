/** Whether only this machine can reach a host, given with or without its port. */
export function isLoopback(address: string): boolean {
  return /^(?:(?:127(?:\.\d+){3}|localhost|\[::1\])(?::\d+)?|::1)$/.test(address)
}
