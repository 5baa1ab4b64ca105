import type { JSX } from 'preact'
import { counted } from '../../format.js'
import type { Overview as Data } from '../types.js'
import { Chart } from './chart.js'
import { ago, count, rate } from './format.js'
import { Alert, Facts, Rest } from './parts.js'
import { Problems } from './problems.js'
import { href } from './route.js'
import { useApi } from './use-api.js'

/** What is wrong with the cluster and its groups, worst first. */
export function Overview(): JSX.Element {
  const { data, error } = useApi<Data>('/api/overview', 2_000)
  return (
    <>
      <h1>Overview</h1>
      <Alert error={error} />
      {data !== undefined && <Findings {...data} />}
    </>
  )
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
        {faults + warnings === 0 ? (
          <strong class="better">No problems found</strong>
        ) : (
          <strong>{`${counted(faults, 'fault')}, ${counted(warnings, 'warning')}`}</strong>
        )}{' '}
        <span class="quiet">checked {ago(checkedAt)}</span>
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
              {count(groups)}
            </a>
          ],
          ['Members', count(members)],
          ['Total lag', count(lag)],
          [
            'Dead letters',
            <a key="dead" href={href('dead-letters')}>
              {count(deadLetters)}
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
