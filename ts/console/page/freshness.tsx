/** Marks a view whose data is stale or partial. Its readers report here, so no view handles that itself. */
import type { ComponentChildren, JSX } from 'preact'
import { createContext } from 'preact'
import { useCallback, useContext, useLayoutEffect, useState } from 'preact/hooks'
import { count, time } from './format.js'

/** How the last request of one reader has ended. */
export interface Reading {
  /** Why it has failed. */
  readonly error?: string | undefined
  /** When the data on the page was read; undefined if there is none. */
  readonly readAt?: number | undefined
  /** The brokers that this data lacks. */
  readonly absent?: readonly string[] | undefined
}

/** What is wrong with the data of the view. */
export interface Doubts {
  readonly errors: readonly string[]
  /** When the oldest data that could not be refreshed was read. */
  readonly staleSince: number | undefined
  readonly absent: readonly string[]
}

type Report = (reader: object, reading: Reading | undefined) => void

const ReportContext = createContext<Report>(() => undefined)
const DoubtsContext = createContext(doubtsOf([]))
const NAMES = new Intl.ListFormat('en-US')

function doubtsOf(readings: readonly Reading[]): Doubts {
  const times = readings.flatMap(({ error, readAt }) => (error === undefined ? [] : (readAt ?? [])))
  return {
    errors: [...new Set(readings.flatMap(({ error }) => error ?? []))],
    staleSince: times.length === 0 ? undefined : Math.min(...times),
    absent: [...new Set(readings.flatMap(({ absent = [] }) => absent))].sort()
  }
}

/** The main part of the page: a view, below what is wrong with its data. */
export function Freshness({ children }: { readonly children: ComponentChildren }): JSX.Element {
  const [readings, setReadings] = useState<ReadonlyMap<object, Reading>>(new Map())
  const report = useCallback<Report>((reader, reading) => {
    setReadings(last => {
      const next = new Map(last)
      if (reading === undefined) next.delete(reader)
      else next.set(reader, reading)
      return next
    })
  }, [])
  const doubts = doubtsOf([...readings.values()])
  return (
    <main class={doubts.staleSince === undefined ? undefined : 'stale'}>
      <Notice {...doubts} />
      <ReportContext.Provider value={report}>
        <DoubtsContext.Provider value={doubts}>{children}</DoubtsContext.Provider>
      </ReportContext.Provider>
    </main>
  )
}

function Notice({ errors, staleSince, absent }: Doubts): JSX.Element | null {
  if (errors.length + absent.length === 0) return null
  return (
    <div class={`notice ${errors.length > 0 ? 'fault' : 'warning'}`} role="alert">
      {errors.map(error => (
        <p key={error}>{error}</p>
      ))}
      {staleSince !== undefined && (
        <p>
          <strong>Out of date:</strong> this page shows the state of <time>{time(staleSince)}</time>.
        </p>
      )}
      {absent.length > 0 && (
        <p>
          <strong>Incomplete:</strong> {NAMES.format(absent)} cannot be reached, so this page shows only what the other
          brokers have.
        </p>
      )}
    </div>
  )
}

/** Reports the state of a reader, for as long as its component is shown. */
export function useReport({ error, readAt, absent }: Reading): void {
  const report = useContext(ReportContext)
  // A layout effect, so that no frame shows the data without its mark.
  useLayoutEffect(() => {
    if (error === undefined && absent === undefined) return undefined
    const reader = {}
    report(reader, { error, readAt, absent })
    return () => report(reader, undefined)
  }, [error, readAt, absent])
}

/** For a statement that only current and complete data can support, such as that a list is empty. */
export function useDoubts(): Doubts {
  return useContext(DoubtsContext)
}

/** A sum over brokers, which is a lower bound while one of them is absent. */
export function total(value: number | null, format: (value: number) => string = count): JSX.Element | string {
  return value === null ? count(null) : <LowerBound text={format(value)} />
}

function LowerBound({ text }: { readonly text: string }): JSX.Element {
  return <>{useDoubts().absent.length > 0 ? `at least ${text}` : text}</>
}
