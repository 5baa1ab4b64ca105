import type Long from 'long'
import { InvalidArgumentError, RouteError, quoted } from '../../errors.js'
import { compareText } from '../../message/message-queue.js'
import { RequestCode } from '../../remoting/request-code.js'
import type { RemotingCommand } from '../../remoting/types.js'
import type { BrokerData } from '../../route/topic-route-data.js'
import { ResponseBody } from '../requests/response-body.js'
import { type StateChange, stateChange } from '../cluster-state/state-changes.js'
import type { GroupLag } from '../groups/lag.js'
import { inspectBacklog, parseLag } from '../groups/lag.js'
import { changeSettings, parseProperties } from '../requests/properties.js'
import type { AdminCallOptions, AdminRequests, BrokerChoice } from '../requests/requests.js'
import type { AbsentBroker } from '../requests/roster.js'
import { retireBroker } from './retirement.js'

/** Changes settings of all replicas of a broker. */
type UpdateReplicas = (
  values: Readonly<Record<string, string>>,
  options: AdminCallOptions & { readonly broker: string }
) => Promise<StateChange>

/** A counter over one time window (`remoting/protocol/body/BrokerStatsItem.java`). */
export interface StatsItem {
  readonly sum: Long
  /** The rate per second. */
  readonly tps: number
  /** The average value per recorded event. */
  readonly avgpt: number
}

/** A counter of a broker (`remoting/protocol/body/BrokerStatsData.java`). */
export interface BrokerStats {
  readonly minute: StatsItem
  readonly hour: StatsItem
  readonly day: StatsItem
}

/** A slave of a broker (`store/ha`). */
export interface SlaveStatus {
  readonly addr: string
  readonly slaveAckOffset: Long
  /** The replication lag in bytes. */
  readonly diff: Long
  readonly inSync: boolean
  /** Set while the master leaves it out of the in-sync set because it is much slower than the other slaves. */
  readonly slow?: true
  readonly transferredByteInSecond: Long
  readonly transferFromWhere: Long
}

/** The replication status of a broker (`remoting/protocol/body/HARuntimeInfo.java`). */
export interface HaStatus {
  readonly master: boolean
  readonly masterCommitLogMaxOffset: Long
  readonly inSyncSlaveNums: number
  readonly slaves: readonly SlaveStatus[]
}

/** The pending timer messages of a topic (`store/timer/TimerMetrics.java`). */
export interface WaitingMessages {
  readonly topic: string
  readonly count: number
  /** When the count last changed, in milliseconds since the epoch. */
  readonly timeStamp: number
}

/** The lag of a group on one broker. */
export interface GroupAtBroker {
  readonly group: string
  readonly lag: GroupLag
}

/**
 * Whether a value was set for the `cluster`, on this `broker` while it ran, or at its `start` by `broker.conf` or an
 * option.
 */
export type SettingSource = 'cluster' | 'broker' | 'start'

/** Brokers and their clusters; `admin.brokers`. Pass a broker by address, or by name to mean its master. */
export class BrokerAdmin {
  readonly #requests: AdminRequests
  readonly #updateReplicas: UpdateReplicas

  constructor(requests: AdminRequests, updateReplicas: UpdateReplicas) {
    this.#requests = requests
    this.#updateReplicas = updateReplicas
  }

  /** All registered brokers with their clusters and addresses, sorted by name. See also {@link absent}. */
  list(options: AdminCallOptions = {}): Promise<BrokerData[]> {
    return this.#requests.allBrokers(options)
  }

  /**
   * The brokers that have stopped or are cut off, sorted by name. Calls that need one of them reject with a RouteError.
   * This package's name server remembers them until they return or are retired. Apache's remembers none, so there this
   * client knows only those that it has seen, for 10 minutes after it has missed them.
   */
  async absent(options: AdminCallOptions = {}): Promise<AbsentBroker[]> {
    return (await this.#requests.attendance(options)).absent
  }

  /**
   * Goes on without an absent broker that is gone for good. If it registers again it counts again, and lacks the
   * changes that were made meanwhile. Ordering keys still wait until it has been away for 35 seconds.
   *
   * @throws InvalidArgumentError if it is registered, RouteError if no such broker is known
   */
  async retire(brokerName: string, options: AdminCallOptions = {}): Promise<void> {
    const { registered, absent, retired } = await this.#requests.attendance(options)
    if (registered.some(broker => broker.brokerName === brokerName))
      throw new InvalidArgumentError(`broker ${brokerName} is registered; stop all its replicas before you retire it`)
    const names = absent.map(broker => broker.brokerName)
    if (!names.includes(brokerName) && !retired.has(brokerName)) {
      throw new RouteError(`no broker ${quoted(brokerName)} is absent; absent brokers: ${names.join(', ') || 'none'}`, {
        reason: 'notFound'
      })
    }
    await retireBroker(this.#requests, brokerName, options)
  }

  /** A broker's runtime information, as strings: `brokerVersionDesc`, `bootTimestamp`, `putTps`, `commitLogDiskRatio` and more. */
  async runtime(broker: string, options: AdminCallOptions = {}): Promise<Readonly<Record<string, string>>> {
    return this.#requests.runtimeOf((await this.#requests.broker(broker, options)).address, options)
  }

  /** The settings of a broker. */
  async config(broker: string, options: AdminCallOptions = {}): Promise<Readonly<Record<string, string>>> {
    return parseProperties((await this.#invoke(broker, RequestCode.GET_BROKER_CONFIG, options)).body.toString())
  }

  /**
   * Where each setting of a broker comes from; one that is not listed has its default. Undefined for Apache's and
   * earlier releases.
   */
  async configSources(
    broker: string,
    options: AdminCallOptions = {}
  ): Promise<Readonly<Record<string, SettingSource>> | undefined> {
    const { extFields } = await this.#invoke(broker, RequestCode.GET_BROKER_CONFIG, options, { withSources: true })
    const { sources } = extFields
    return sources === undefined ? undefined : (JSON.parse(sources) as Record<string, SettingSource>)
  }

  /**
   * Changes settings of a running broker, which persists them.
   *
   * @param broker a name changes all replicas with that name, so that the values outlast a failover. An address changes
   *   only that process
   * @throws InvalidArgumentError for a name or value that it does not accept
   */
  async updateConfig(
    broker: string,
    changes: Readonly<Record<string, string>>,
    options: AdminCallOptions = {}
  ): Promise<StateChange> {
    const { brokerName, address } = await this.#requests.broker(broker, options)
    let result = stateChange([])
    const write = async (body: string): Promise<void> => {
      if (address === broker) await this.#requests.invoke(address, RequestCode.UPDATE_BROKER_CONFIG, { body }, options)
      else result = await this.#updateReplicas(changes, { ...options, broker })
    }
    await changeSettings(`broker ${brokerName}`, changes, () => this.config(address, options), write)
    return result
  }

  /**
   * Reads a counter, such as `stats('broker-a', 'TOPIC_PUT_NUMS', 'Orders')`.
   *
   * @throws BrokerError if no counter has that name and key
   */
  async stats(broker: string, name: string, key: string, options: AdminCallOptions = {}): Promise<BrokerStats> {
    const fields = { statsName: name, statsKey: key }
    const { body } = await this.#invoke(broker, RequestCode.VIEW_BROKER_STATS_DATA, options, fields)
    const response = ResponseBody.parse('the statistics', body)
    const [minute, hour, day] = ['statsMinute', 'statsHour', 'statsDay'].map(member =>
      statsItem(response.object(member))
    )
    return { minute: minute!, hour: hour!, day: day! }
  }

  /**
   * The lag of every group on one broker. It comes in one response, which holds about 80,000 queues; beyond that, call
   * `admin.groups.lag()` for each group.
   *
   * @param options `orderly` keeps only ordered topics
   */
  async groupLags(
    broker: string,
    options: AdminCallOptions & { readonly orderly?: boolean } = {}
  ): Promise<GroupAtBroker[]> {
    const fields = { isOrder: options.orderly ?? false }
    const { address } = await this.#requests.broker(broker, options)
    const { body } = await this.#invoke(address, RequestCode.GET_BROKER_CONSUME_STATS, options, fields)
    const lags: GroupAtBroker[] = []
    for (const groups of ResponseBody.parse('the consume stats of the broker', body).objects('consumeStatsList')) {
      for (const group of Object.keys(groups.members)) {
        const stats = parseLag(groups.objects(group))
        lags.push({ group, lag: await inspectBacklog(this.#requests, address, group, stats, options) })
      }
    }
    return lags
  }

  /** The number of pending timer messages, by topic. @throws BrokerError if timers are disabled (`timerWheelEnable=false`) */
  async timers(broker: string, options: AdminCallOptions = {}): Promise<WaitingMessages[]> {
    const { body } = await this.#invoke(broker, RequestCode.GET_TIMER_METRICS, options)
    return ResponseBody.parse('the timer metrics', body)
      .entries('timingCount')
      .map(([topic, metric]) => ({ topic, count: metric.number('count'), timeStamp: metric.number('timeStamp') }))
      .sort((a, b) => compareText(a.topic, b.topic))
  }

  /** The replication status of a broker's slaves. */
  async haStatus(broker: string, options: AdminCallOptions = {}): Promise<HaStatus> {
    const { body } = await this.#invoke(broker, RequestCode.GET_BROKER_HA_STATUS, options)
    const response = ResponseBody.parse('the replication status', body)
    return {
      master: response.flag('master'),
      masterCommitLogMaxOffset: response.long('masterCommitLogMaxOffset'),
      inSyncSlaveNums: response.number('inSyncSlaveNums'),
      slaves: response.objects('haConnectionInfo').map(slave => ({
        addr: slave.text('addr'),
        slaveAckOffset: slave.long('slaveAckOffset'),
        diff: slave.long('diff'),
        inSync: slave.flag('inSync'),
        ...(slave.flag('slow') && { slow: true }),
        transferredByteInSecond: slave.long('transferredByteInSecond'),
        transferFromWhere: slave.long('transferFromWhere')
      }))
    }
  }

  /**
   * Removes or restores the write permission of a broker in the routes of all name servers. It lasts until the broker restarts.
   *
   * @param broker the broker name
   * @returns the number of affected topics
   */
  async setWritable(broker: string, writable: boolean, options: AdminCallOptions = {}): Promise<number> {
    const { brokerName, address } = await this.#requests.broker(broker, options)
    if (brokerName === address)
      throw new InvalidArgumentError(`name servers need the broker name, not the address ${address}`)
    const code = writable ? RequestCode.ADD_WRITE_PERM_OF_BROKER : RequestCode.WIPE_WRITE_PERM_OF_BROKER
    const responses = await this.#requests.invokeAllNameServers(code, { fields: { brokerName } }, options)
    return Math.max(
      ...responses.map(({ extFields }) => Number(extFields['wipeTopicCount'] ?? extFields['addTopicCount'] ?? 0))
    )
  }

  /** Deletes consume queues whose messages have all expired, on the selected brokers. */
  async cleanExpiredConsumeQueues(where: BrokerChoice = {}): Promise<void> {
    await this.#invokeChosen(RequestCode.CLEAN_EXPIRED_CONSUMEQUEUE, where)
  }

  /** Deletes the consume queues of deleted topics, on the selected brokers. */
  async cleanUnusedTopics(where: BrokerChoice = {}): Promise<void> {
    await this.#invokeChosen(RequestCode.CLEAN_UNUSED_TOPIC, where)
  }

  /** Deletes commit log files that are past retention, on the selected brokers. */
  async deleteExpiredCommitLogs(where: BrokerChoice = {}): Promise<void> {
    await this.#invokeChosen(RequestCode.DELETE_EXPIRED_COMMITLOG, where)
  }

  async #invoke(broker: string, code: number, options: AdminCallOptions, fields = {}): Promise<RemotingCommand> {
    const { address } = await this.#requests.broker(broker, options)
    return this.#requests.invoke(address, code, { fields }, options)
  }

  async #invokeChosen(code: number, where: BrokerChoice): Promise<void> {
    const brokers = await this.#requests.chosen(where)
    await Promise.all(brokers.map(broker => this.#requests.invokeMaster(broker, code, {}, where)))
  }
}

function statsItem(item: ResponseBody): StatsItem {
  return { sum: item.long('sum'), tps: item.number('tps'), avgpt: item.number('avgpt') }
}
