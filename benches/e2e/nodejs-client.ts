/** Apache's client for Node.js, from npm. */
import { installPackages } from '../install-packages.js'

export const NODEJS_CLIENT = 'rocketmq-client-nodejs@1.0.8'

/** The directory of the package; npm installs it there on first use. */
export function nodejsClient(): Promise<string> {
  return installPackages([NODEJS_CLIENT])
}
