import { useEffect, useState } from 'preact/hooks'
import type { Values } from './server.js'
import { address } from './server.js'

/** What is shown stands behind the `#` of the address, so that it can be kept and sent to others: `#/topics?search=order`. */
export interface Route {
  readonly view: string
  readonly query: URLSearchParams
}

/** The address of a route, for links. */
export function href(view: string, values: Values = {}): string {
  return `#/${address(view, values)}`
}

/** Goes to a place without a step back, as each letter of a search would be one. */
export function replaceRoute(view: string, values: Values): void {
  location.replace(href(view, values))
}

function read(): Route {
  const [view = '', query = ''] = location.hash.replace(/^#\//, '').split('?')
  return { view, query: new URLSearchParams(query) }
}

/** Where the page is. */
export function useRoute(): Route {
  const [route, setRoute] = useState(read)
  useEffect(() => {
    const update = (): void => setRoute(read())
    addEventListener('hashchange', update)
    return () => removeEventListener('hashchange', update)
  }, [])
  return route
}
