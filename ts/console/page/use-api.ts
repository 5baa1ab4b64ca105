import { useEffect, useState } from 'preact/hooks'
import { get } from './server.js'

/** The server's last response. */
export interface ApiResult<T> {
  readonly data?: T
  /** Why the last refresh failed. */
  readonly error?: string
}

/** Fetches a URL, and polls it if `everyMs` is given. A new URL or `revision` fetches again, and keeps the old data until then. */
export function useApi<T>(url: string, everyMs?: number, revision = 0): ApiResult<T> {
  const [result, setResult] = useState<ApiResult<T>>({})
  useEffect(() => {
    const controller = new AbortController()
    void follow(url, everyMs, controller.signal, setResult)
    return () => controller.abort()
  }, [url, everyMs, revision])
  return result
}

async function follow<T>(
  url: string,
  everyMs: number | undefined,
  signal: AbortSignal,
  set: (next: (last: ApiResult<T>) => ApiResult<T>) => void
): Promise<void> {
  while (!signal.aborted) {
    try {
      const data = await get<T>(url, signal)
      set(() => ({ data }))
    } catch (error) {
      if (signal.aborted) return
      set(last => ({ ...last, error: (error as Error).message }))
    }
    if (everyMs === undefined) return
    await nextPoll(everyMs, signal)
  }
}

/** Waits, and keeps waiting while the tab is hidden. */
export async function nextPoll(everyMs: number, signal: AbortSignal): Promise<void> {
  await new Promise(resolve => setTimeout(resolve, everyMs))
  while (document.hidden && !signal.aborted) {
    await new Promise(resolve => document.addEventListener('visibilitychange', resolve, { once: true }))
  }
}
