import { createInterface } from 'node:readline'

/** Performs the driver's requests one at a time, until it closes stdin. Each request and each result is a line of JSON. */
export async function serveRequests<Request>(perform: (request: Request) => Promise<unknown>): Promise<void> {
  for await (const line of createInterface({ input: process.stdin })) {
    const request = JSON.parse(line) as Request & { readonly id: number }
    const result = (await perform(request)) ?? null
    process.stdout.write(`${JSON.stringify({ id: request.id, result })}\n`)
  }
}
