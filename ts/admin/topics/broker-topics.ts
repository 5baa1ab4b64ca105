/** What one broker says about its topics. The name servers' routes follow that with a delay. */
import { BrokerError } from '../../errors.js'
import { RequestCode, ResponseCode } from '../../remoting/request-code.js'
import { readPages } from '../requests/pages.js'
import type { AdminCallOptions, AdminRequests } from '../requests/requests.js'
import { hasResponseCode, orIfUnsupported } from '../requests/requests.js'
import { ResponseBody } from '../requests/response-body.js'
import type { TopicConfig } from './topic-settings.js'
import { topicConfig } from './topic-settings.js'

const TOPIC_PAGE = { from: 'topicSeq', most: 'maxTopicNum', total: 'totalTopicNum' }

/** The settings of all topics on a broker. */
export async function* readConfigs(
  requests: AdminRequests,
  address: string,
  options: AdminCallOptions
): AsyncGenerator<TopicConfig, void, void> {
  const pages = { code: RequestCode.GET_ALL_TOPIC_CONFIG, table: 'topicConfigTable', names: TOPIC_PAGE }
  for await (const config of readPages(requests, address, pages, options)) yield topicConfig(config)
}

/** A topic's settings on a broker. @throws BrokerError (17) when the broker does not have the topic */
export function readConfig(
  requests: AdminRequests,
  topic: string,
  address: string,
  options: AdminCallOptions
): Promise<TopicConfig> {
  const request = requests.invoke(address, RequestCode.GET_TOPIC_CONFIG, { fields: { topic } }, options)
  return orIfUnsupported(
    request.then(({ body }) => topicConfig(ResponseBody.parse('the topic configuration', body))),
    // 4.x only returns all topics at once.
    async () => {
      for await (const config of readConfigs(requests, address, options)) if (config.topic === topic) return config
      throw new BrokerError(
        ResponseCode.TOPIC_NOT_EXIST,
        `no topic ${topic}`,
        address,
        RequestCode.GET_ALL_TOPIC_CONFIG
      )
    }
  )
}

/** As {@link readConfig}, and undefined if the broker does not have the topic. */
export async function findConfig(
  requests: AdminRequests,
  topic: string,
  address: string,
  options: AdminCallOptions
): Promise<TopicConfig | undefined> {
  try {
    return await readConfig(requests, topic, address, options)
  } catch (error) {
    if (hasResponseCode(error, ResponseCode.TOPIC_NOT_EXIST)) return undefined
    throw error
  }
}
