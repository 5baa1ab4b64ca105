import { useEffect, useState } from 'preact/hooks'
import type { Values } from './server.js'
import { address } from './server.js'

/** The current view. It is kept in the URL's fragment, so that it can be bookmarked and shared: `#/topics?search=order`. */
export interface Route {
  readonly view: string
  readonly query: URLSearchParams
}

/** The address of a route, for links. */
export function href(view: string, values: Values = {}): string {
  return `#/${address(view, values)}`
}

/** Navigates without a history entry, so that typing a search does not add one per character. */
export function replaceRoute(view: string, values: Values): void {
  location.replace(href(view, values))
}

/** The route in the address bar. Every component renders again when it changes. */
export function currentRoute(): Route {
  const [view = '', query = ''] = location.hash.replace(/^#\//, '').split('?')
  return { view, query: new URLSearchParams(query) }
}

/** The current route. */
export function useRoute(): Route {
  const [route, setRoute] = useState(currentRoute)
  useEffect(() => {
    const update = (): void => setRoute(currentRoute())
    addEventListener('hashchange', update)
    return () => removeEventListener('hashchange', update)
  }, [])
  return route
}
