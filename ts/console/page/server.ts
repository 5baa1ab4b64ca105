/** Requests to the console's server. */

/** Query parameters. Undefined, empty and false ones are omitted. */
export type Values = Readonly<Record<string, string | number | boolean | readonly string[] | undefined>>

const UNREACHABLE = "The console's server cannot be reached. Check that it is running."
const UNCONFIRMED = `${UNREACHABLE} The change may have been made, so look before you repeat it.`

/** The CSRF token; empty on a read-only console. */
const TOKEN = document.querySelector<HTMLMetaElement>('meta[name=token]')?.content ?? ''

/** Whether the console was started with `--console-write`. */
export const isWritable = TOKEN !== ''

/** `path?name=value&...` */
export function address(path: string, values: Values): string {
  const entries = Object.entries(values).filter(([, value]) => value !== undefined && value !== '' && value !== false)
  const query = new URLSearchParams(
    entries.flatMap(([name, value]) => [value].flat().map(each => [name, String(each)]))
  ).toString()
  return query === '' ? path : `${path}?${query}`
}

/** Sends a GET request. @throws Error with the server's message */
export async function get<T>(url: string, signal: AbortSignal): Promise<T> {
  const response = await reaching(fetch(url, { signal }), UNREACHABLE)
  if (response.ok) return JSON.parse(await reaching(response.text(), UNREACHABLE)) as T
  return fail(response)
}

/** Sends a POST request, and returns its last line. @throws Error with the server's message */
export async function post<T>(
  url: string,
  { onProgress, ...init }: { signal?: AbortSignal; body?: string; onProgress?: (progress: T) => void } = {}
): Promise<T> {
  const request = fetch(url, { method: 'POST', headers: { 'x-console-token': TOKEN }, ...init })
  const response = await reaching(request, UNCONFIRMED)
  if (!response.ok || response.body === null) return fail(response)
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader()
  let rest = ''
  let last: T | undefined
  for (;;) {
    const { done, value } = await reaching(reader.read(), UNCONFIRMED)
    if (done) return last!
    const lines = (rest + value).split('\n')
    rest = lines.pop() ?? ''
    for (const line of lines) {
      const progress = JSON.parse(line) as T & { readonly error?: string }
      if (progress.error !== undefined) throw new Error(progress.error)
      last = progress
      onProgress?.(progress)
    }
  }
}

/** A browser reports every failure of the network in words such as "Failed to fetch". */
async function reaching<T>(transfer: Promise<T>, message: string): Promise<T> {
  try {
    return await transfer
  } catch (cause) {
    throw new Error(message, { cause })
  }
}

async function fail(response: Response): Promise<never> {
  const { status } = response
  // A proxy in front of the console does not respond in JSON.
  const { error } = (await response.json().catch(() => ({}))) as { readonly error?: string }
  if (error === undefined) throw new Error(`${UNREACHABLE} A proxy has responded with status ${status}.`)
  throw new Error(status === 503 ? `A server of the cluster cannot be reached: ${error}` : error)
}
