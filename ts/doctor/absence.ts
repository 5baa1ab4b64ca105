/** The checks go on while a broker is absent, and their findings say what they lack. */
import { type AbsentBroker, inPart, remedyFor } from '../admin/requests/roster.js'
import { span } from '../format.js'
import { type Finding, fault } from './finding.js'

export function absenceOf({ brokerName, absentMs }: AbsentBroker): Finding {
  return fault(
    `broker ${brokerName} has been absent for ${span(absentMs)}, so its messages cannot be read or counted`,
    remedyFor(brokerName)
  )
}

export function markedAsPartial(findings: readonly Finding[], absent: readonly string[]): Finding[] {
  const mark = absent.length === 0 ? '' : ` (without ${absent.join(', ')})`
  return findings.map(finding => ({ ...finding, what: finding.what + mark }))
}

/** Runs a check on the brokers that can be asked. */
export async function examineInPart(examine: () => Promise<readonly Finding[]>): Promise<Finding[]> {
  const { result, absent } = await inPart(examine)
  return markedAsPartial(result, absent)
}
