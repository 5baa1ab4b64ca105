import { InvalidArgumentError, quoted } from '../errors.js'

/** The rule of Apache's proxy. Its broker checks nothing, and never delivers a message whose name has `,` or `/`. */
const NAME = /^[\w-]{1,64}$/

/** @throws InvalidArgumentError if it is not the name of a lite topic */
export function checkLiteTopic(name: string): string {
  if (typeof name === 'string' && NAME.test(name)) return name
  throw new InvalidArgumentError(
    `liteTopic names a lite topic, and must be 1 to 64 letters, digits, - or _, not ${quoted(name)}`
  )
}
