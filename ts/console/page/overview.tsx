import type { JSX } from 'preact'
import { counted } from '../../format.js'
import type { Overview as Data } from '../types.js'
import { Chart } from './chart.js'
import { ago, rate } from './format.js'
import { total, useDoubts } from './freshness.js'
import { Facts, Rest } from './parts.js'
import { Problems } from './problems.js'
import { href } from './route.js'
import { useApi } from './use-api.js'

/** What is wrong with the cluster and its groups, worst first. */
export function Overview(): JSX.Element {
  const { data } = useApi<Data>('/api/overview', 2_000)
  return (
    <>
      <h1>Overview</h1>
      {data !== undefined && <Findings {...data} />}
    </>
  )
}

/** It names only what was found, because a check that could not run may hide a fault. */
function Verdict({ faults, warnings }: Pick<Data, 'faults' | 'warnings'>): JSX.Element {
  const { staleSince, absent } = useDoubts()
  const found = Object.entries({ fault: faults, warning: warnings }).filter(([, number]) => number > 0)
  if (staleSince !== undefined) return <strong>The current state is unknown</strong>
  if (found.length > 0) return <strong>{found.map(([noun, number]) => counted(number, noun)).join(', ')}</strong>
  if (absent.length > 0) return <strong>Not all brokers were checked</strong>
  return <strong class="better">No problems found</strong>
}

function Findings({
  checkedAt,
  problems,
  faults,
  warnings,
  passed,
  groups,
  members,
  lag,
  deadLetters,
  traffic
}: Data): JSX.Element {
  if (checkedAt === null) {
    return (
      <>
        <p class="quiet">Checking the cluster…</p>
        <Problems problems={problems} hasLinks />
      </>
    )
  }
  return (
    <>
      <p class="summary">
        <Verdict faults={faults} warnings={warnings} /> <span class="quiet">checked {ago(checkedAt)}</span>
      </p>
      <Problems problems={problems} hasLinks />
      <Rest of={{ rows: problems, total: faults + warnings }} />
      <h2>
        Messages per second <small>a message is finished once by each group</small>
      </h2>
      <Chart
        times={traffic.times}
        lines={[
          { label: 'Sent', color: '--accent', values: traffic.sent },
          { label: 'Finished', color: '--good', values: traffic.finished, isDashed: true }
        ]}
        format={rate}
      />
      <h2>Consumers</h2>
      <Facts
        facts={[
          [
            'Groups',
            <a key="groups" href={href('groups')}>
              {total(groups)}
            </a>
          ],
          ['Members', total(members)],
          ['Total lag', total(lag)],
          [
            'Dead letters',
            <a key="dead" href={href('dead-letters')}>
              {total(deadLetters)}
            </a>
          ]
        ]}
      />
      {passed.length > 0 && <h2>Checks that passed</h2>}
      <ul class="passed">
        {passed.map(text => (
          <li key={text}>{text}</li>
        ))}
      </ul>
    </>
  )
}
