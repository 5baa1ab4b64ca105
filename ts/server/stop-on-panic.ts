import type { NativeBroker, NativeNameServer } from '../native.js'

/** Shuts a server down if its native code panics. Resolves when that begins. */
export function stopOnPanic(
  server: { readonly native: NativeBroker | NativeNameServer; shutdown(): Promise<unknown> },
  onEvent: ((line: string) => void) | undefined
): Promise<void> {
  return new Promise(resolve => {
    server.native.onPanic(reason => {
      // The application's own call of `shutdown()` gets this rejection.
      server.shutdown().catch(() => undefined)
      resolve()
      onEvent?.(`stopping: ${reason}`)
    })
  })
}
