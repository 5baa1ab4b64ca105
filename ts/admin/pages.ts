import { ResponseBody } from './response-body.js'
import type { AdminCallOptions, AdminRequests } from './requests.js'

/** As many as Java asks for at once (`client/ClientConfig.java#maxPageSizeInGetMetadata`). */
const PAGE = 2_000

/** A table that brokers give out in pages. */
export interface PagedTable {
  readonly code: number
  /** The member of the answer that has the entries. */
  readonly table: string
  /** The header fields: first entry, entries of a page, all there are. */
  readonly names: { readonly from: string; readonly most: string; readonly total: string }
}

/**
 * The values of the table, page by page (`client/impl/MQClientAPIImpl.java#getAllTopicConfig`). When the table changes meanwhile, the broker
 * begins again; no name is told twice.
 */
export async function* readPages(
  requests: AdminRequests,
  address: string,
  { code, table, names }: PagedTable,
  options: AdminCallOptions
): AsyncGenerator<ResponseBody, void, void> {
  const known = new Set<string>()
  let dataVersion = ''
  for (let from = 0; ;) {
    const fields = { [names.from]: from, [names.most]: PAGE, dataVersion }
    const { body, extFields } = await requests.invoke(address, code, { fields }, options)
    const response = ResponseBody.parse('the configuration', body)
    const entries = response.entries(table)
    for (const [name, value] of entries) {
      if (known.has(name)) continue
      known.add(name)
      yield value
    }
    const version = JSON.stringify(response.members['dataVersion'] ?? '')
    from = (version === dataVersion ? from : 0) + entries.length
    dataVersion = version
    // Brokers before 5.4 give all at once and do not tell how many.
    if (entries.length === 0 || from >= Number(extFields[names.total] ?? 0)) return
  }
}
