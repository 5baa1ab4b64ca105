import { useState } from 'preact/hooks'

/** The state of a request that the user starts. */
export interface Action<T> {
  readonly result?: T
  readonly error?: string
  readonly isRunning?: boolean
  readonly run: (request: Promise<T>) => void
}

/** Tracks one request at a time. */
export function useAction<T>(): Action<T> {
  const [state, setState] = useState<Pick<Action<T>, 'result' | 'error' | 'isRunning'>>({})
  const run = (request: Promise<T>): void => {
    setState({ isRunning: true })
    request.then(
      result => setState({ result }),
      (error: Error) => setState({ error: error.message })
    )
  }
  return { ...state, run }
}
